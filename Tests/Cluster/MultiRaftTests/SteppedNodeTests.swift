import Homeserver
import KeyValue
import Keyspace
import MessageLog
import Partitions
import Primitives
import Projections
import Raft
import Synchronization
import Testing

import MultiRaft

@Suite("Nodes in one thread")
struct SteppedNodeTests {
    /// Has the key partition make two keys. Returns the ID of the first.
    private static func makeKeys(_ cluster: SteppedCluster, _ number: Int) throws -> UInt64 {
        let command = Command(
            id: CommandID(high: 7, low: UInt64(number)),
            answerLifetime: 0,
            action: .createKeys(CreateKeys(partition: .keys, count: 2))
        )
        let outcome = try cluster.perform(command, in: .keys)
        guard case .answered(.text(let first), _) = outcome else { throw SteppedCluster.Stuck() }
        return try #require(UInt64(first))
    }

    @Test("Three nodes decide as one, and go on when any one of them loses its power")
    func losesOne() throws {
        let cluster = try SteppedCluster(nodes: 3)
        var made: [UInt64] = []
        for number in 1...3 {
            made.append(try Self.makeKeys(cluster, 2 * number))
            let lost = NodeID(UInt32(number))
            cluster.crash(lost)
            made.append(try Self.makeKeys(cluster, 2 * number + 1))
            try cluster.start(lost)
        }
        // No ID is given out twice, whoever leads.
        #expect(zip(made, made.dropFirst()).allSatisfy { $0 + 2 <= $1 })
        for partition in cluster.map.groups {
            try cluster.run {
                Set(cluster.nodes.values.map { $0.node.applied(partition) }).count == 1
            }
            let copies = try cluster.memories.values.map { memory in
                let space = RowSpace.first(of: partition)
                return try memory.state.rows(from: space.prefix, to: space.end, in: .state)
                    .map { [$0.key, $0.value] }
            }
            #expect(!copies[0].isEmpty && Set(copies).count == 1)
        }
    }

    @Test("Followers hear of a commit with the next entries, or soon after where there are none")
    func commits() throws {
        let cluster = try SteppedCluster(nodes: 3)
        _ = try Self.makeKeys(cluster, 1)
        func isLevel() -> Bool {
            Set(cluster.nodes.values.map { $0.node.applied(.keys) }).count == 1
        }
        try cluster.run(until: isLevel)
        var appends: [(entries: Int, commit: LogIndex)] = []
        cluster.delivers = { letter in
            if case .raft(.keys, let message) = letter.message, message.kind == .append {
                appends.append((message.entries.count, message.commit))
            }
            return true
        }
        // No time passes before the answer.
        _ = try Self.makeKeys(cluster, 2)
        #expect(appends.map(\.entries) == [1, 1])
        #expect(!isLevel())
        try cluster.run(until: isLevel)
        #expect(appends.map(\.entries) == [1, 1, 0, 0])
        #expect(appends[3].commit > appends[1].commit)
    }

    @Test("Any node can tell what is the latest everywhere, or says in time that it cannot")
    func barriers() throws {
        let cluster = try SteppedCluster(nodes: 3)
        _ = try Self.makeKeys(cluster, 1)
        let all = cluster.map.groups
        for id in cluster.nodes.keys.sorted() {
            #expect(try cluster.barrier(all, at: id) == nil)
        }
        cluster.delivers = { _ in false }
        guard case .unconfirmed = try cluster.barrier(all, at: NodeID(1)) else {
            Issue.record("told without a quorum")
            return
        }
    }
}

extension SteppedCluster {
    /// What a read barrier of a node says.
    func barrier(_ partitions: [PartitionID], at node: NodeID) throws -> NodeError? {
        let said = Mutex<[NodeError?]>([])
        nodes[node]!.node.readBarrier(partitions) { error in said.withLock { $0.append(error) } }
        try run { said.withLock { !$0.isEmpty } }
        return said.withLock { $0[0] }
    }
}
