import Homeserver
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Raft
import TestLiterals
import Testing

/// What the simulator found about members that change, and what was reasoned out before it could.
@Suite("Changes of members")
struct MemberChangeTests {
    @Test("A change of members is recorded past all that was closed before it")
    func closedTimes() throws {
        let cluster = try GrowingCluster()
        let machine = try #require(cluster.machines[NodeID(1)])
        var changes = 0
        var last = try MessageLog.recover(.control, from: machine.log, mark: nil).log.lastIndex
        for node in 2...3 as ClosedRange<UInt32> {
            // Nothing is recorded, and time is closed all the same.
            try cluster.run(for: 5)
            try cluster.join(node)
            while try !cluster.isHeld(
                by: node == 2 ? [1] : [1, 2, 3],
                learners: node == 2 ? [2] : []
            ) {
                let closed = try #require(machine.node).node.closed(.control)
                try cluster.step()
                let log = try MessageLog.recover(.control, from: machine.log, mark: nil).log
                while last < log.lastIndex {
                    last = last.next
                    let record = try log.record(at: last).entry
                    guard record.kind == .change || record.kind == .changes else { continue }
                    changes += 1
                    #expect(record.clock > closed, "record \(last)")
                }
            }
        }
        #expect(changes >= 4)
        #expect(try #require(machine.node).node.closed(.control) > .zero)
    }

    @Test("A founder that lost its power does not take itself for alone, though its rows are older")
    func oldRows() throws {
        let cluster = try GrowingCluster()
        try cluster.join(2)
        try cluster.join(3)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.run(for: 3)
        cluster.stop(1)
        try cluster.start(1)
        let founder = try #require(cluster.machines[NodeID(1)]?.node?.node)
        try cluster.run { cluster in
            #expect(!founder.isAlone)
            return try cluster.isHeld(by: [1, 2, 3])
        }
    }

    @Test("A node that was removed is not missed, whoever starts again with what its disk knows")
    func removedFounder() throws {
        let cluster = try GrowingCluster()
        try cluster.join(2)
        try cluster.run { try $0.isHeld(by: [1], learners: [2]) }
        try cluster.perform(.changeNode(ChangeNode(NodeID(1), .remove)), in: .control)
        // As soon as no partition has it any more, somebody pulls its plug.
        try cluster.run { cluster in
            try cluster.all.allSatisfy { partition in
                let members = try cluster.group(partition, at: 2)?.members.members ?? []
                return members.map(\.node) == [NodeID(2)]
            }
        }
        cluster.stop(1)
        cluster.stop(2)
        try cluster.start(2)
        try cluster.run { try $0.isHeld(by: [2]) }
        try cluster.write("#after")
    }

    /// The roster has one node then, and it is not the one that holds everything.
    @Test("Whoever is removed before the only newcomer has caught up hands everything over first")
    func removedEarly() throws {
        let cluster = try GrowingCluster()
        try cluster.write("#early:t.example")
        try cluster.join(2)
        try cluster.perform(.changeNode(ChangeNode(NodeID(1), .remove)), in: .control)
        try cluster.run { cluster in
            try cluster.all.allSatisfy { try cluster.voters($0, at: 2) == [2] }
        }
        #expect(try cluster.holds("#early:t.example", at: 2))
    }

    @Test("No loss is accepted where others hold a partition, also if they only learn")
    func learnersHold() throws {
        let cluster = try GrowingCluster()
        let machine = try #require(cluster.machines[NodeID(1)])
        func isHeldElsewhere() throws -> Bool {
            try LogRecovery(log: machine.log, rows: machine.state, mark: machine.mark)
                .isHeldElsewhere(PartitionID(1))
        }
        #expect(try !isHeldElsewhere())
        try cluster.join(2)
        try cluster.run { try $0.isHeld(by: [1], learners: [2]) }
        #expect(try isHeldElsewhere())
    }
}
