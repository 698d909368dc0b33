import Homeserver
import KeyValue
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import Synchronization
import Testing

/// Tests of replication and read barriers on a deterministic three-node cluster.
@Suite("Nodes stepped in one thread")
struct SteppedNodeTests {
    /// Creates two keys in the key partition and returns the ID of the first.
    private static func makeKeys(_ cluster: SteppedCluster, _ number: Int) throws -> UInt64 {
        let command = Command(
            id: CommandID(high: 7, low: UInt64(number)),
            resultLifetime: 0,
            action: .createKeys(CreateKeys(partition: .keys, count: 2))
        )
        let outcome = try cluster.perform(command, in: .keys)
        guard case .completed(.text(let first), _) = outcome else { throw SteppedCluster.Stuck() }
        return try #require(UInt64(first))
    }

    @Test("Three nodes stay consistent and available when any one of them loses power")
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
        // No ID is allocated twice, whichever node is the leader.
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

    @Test(
        "Followers learn of a commit with the next entries, or shortly afterwards if there are none"
    )
    func commits() throws {
        let cluster = try SteppedCluster(nodes: 3)
        _ = try Self.makeKeys(cluster, 1)
        func isCaughtUp() -> Bool {
            Set(cluster.nodes.values.map { $0.node.applied(.keys) }).count == 1
        }
        try cluster.run(until: isCaughtUp)
        var appends: [(entries: Int, commit: LogIndex)] = []
        cluster.delivers = { envelope in
            if case .raft(.keys, let message) = envelope.message, message.kind == .append {
                appends.append((message.entries.count, message.commit))
            }
            return true
        }
        // No simulated time passes before the response.
        _ = try Self.makeKeys(cluster, 2)
        #expect(appends.map(\.entries) == [1, 1])
        #expect(!isCaughtUp())
        try cluster.run(until: isCaughtUp)
        #expect(appends.map(\.entries) == [1, 1, 0, 0])
        #expect(appends[3].commit > appends[1].commit)
    }

    @Test("A read barrier succeeds on every node and fails in time without a quorum")
    func barriers() throws {
        let cluster = try SteppedCluster(nodes: 3)
        _ = try Self.makeKeys(cluster, 1)
        let all = cluster.map.groups
        for id in cluster.nodes.keys.sorted() {
            #expect(try cluster.barrier(all, at: id) == nil)
        }
        cluster.delivers = { _ in false }
        guard case .unconfirmed = try cluster.barrier(all, at: NodeID(1)) else {
            Issue.record("responded without a quorum")
            return
        }
    }
}

extension SteppedCluster {
    /// Runs a read barrier on a node and returns its error, or nil on success.
    func barrier(_ partitions: [PartitionID], at node: NodeID) throws -> NodeError? {
        let results = Mutex<[NodeError?]>([])
        nodes[node]!.node.readBarrier(partitions) { error in results.withLock { $0.append(error) } }
        try run { results.withLock { !$0.isEmpty } }
        return results.withLock { $0[0] }
    }
}
