import Homeserver
import MessageLog
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Raft
import TestLiterals
import Testing

/// Regression tests for membership changes, from simulator findings and from analysis.
@Suite("Raft membership changes")
struct MemberChangeTests {
    @Test("A membership change is timestamped after the closed timestamp")
    func closedTimestamps() throws {
        let cluster = try GrowingCluster()
        let machine = try #require(cluster.machines[NodeID(1)])
        var changes = 0
        var last = try MessageLog.recover(.control, from: machine.log, watermark: nil).log.lastIndex
        for node in 2...3 as ClosedRange<UInt32> {
            // The closed timestamp advances even though nothing is written.
            try cluster.run(for: 5)
            try cluster.join(node)
            while try !cluster.isHeld(
                by: node == 2 ? [1] : [1, 2, 3],
                learners: node == 2 ? [2] : []
            ) {
                let closed = try #require(machine.node).node.closedTimestamp(.control)
                try cluster.step()
                let log = try MessageLog.recover(.control, from: machine.log, watermark: nil).log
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
        #expect(try #require(machine.node).node.closedTimestamp(.control) > .zero)
    }

    @Test("After a power failure, a first node with stale rows does not assume that it is alone")
    func oldRows() throws {
        let cluster = try GrowingCluster()
        try cluster.join(2)
        try cluster.join(3)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.run(for: 3)
        cluster.stop(1)
        try cluster.start(1)
        let firstNode = try #require(cluster.machines[NodeID(1)]?.node?.node)
        try cluster.run { cluster in
            #expect(!firstNode.isSingleNode)
            return try cluster.isHeld(by: [1, 2, 3])
        }
    }

    @Test("The remaining node restarts without waiting for a node that was removed")
    func removedFirstNode() throws {
        let cluster = try GrowingCluster()
        try cluster.join(2)
        try cluster.run { try $0.isHeld(by: [1], learners: [2]) }
        try cluster.perform(.changeNode(ChangeNode(NodeID(1), .drain)), in: .control)
        try cluster.run { try $0.isHeld(by: [2], learners: [1]) }
        try cluster.perform(.changeNode(ChangeNode(NodeID(1), .remove)), in: .control)
        // Cut the power as soon as the node is no longer a member of any partition.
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

    @Test("The only voter cannot be removed until a drain has transferred all its data")
    func removedEarly() throws {
        let cluster = try GrowingCluster()
        try cluster.write("#early:t.example")
        try cluster.join(2)
        let removal = Command.Action.changeNode(ChangeNode(NodeID(1), .remove))
        #expect(throws: MatrixError.self) { try cluster.perform(removal, in: .control) }
        try cluster.perform(.changeNode(ChangeNode(NodeID(1), .drain)), in: .control)
        try cluster.run { cluster in
            try cluster.all.allSatisfy { try cluster.voters($0, at: 2) == [2] }
        }
        try cluster.perform(removal, in: .control)
        #expect(try cluster.holds("#early:t.example", at: 2))
    }

    @Test("A loss cannot be accepted while another node, even a learner, holds the partition")
    func learnersHold() throws {
        let cluster = try GrowingCluster()
        let machine = try #require(cluster.machines[NodeID(1)])
        func isHeldElsewhere() throws -> Bool {
            try LogRecovery(log: machine.log, rows: machine.state, watermark: machine.watermark)
                .isReplicatedElsewhere(PartitionID(1))
        }
        #expect(try !isHeldElsewhere())
        try cluster.join(2)
        try cluster.run { try $0.isHeld(by: [1], learners: [2]) }
        #expect(try isHeldElsewhere())
    }
}
