import Primitives
import Raft
import Testing

/// A Raft group on the production log whose writes and applies complete immediately, with a network
/// that the test can partition.
private struct StoredGroup {
    private(set) var nodes: [ReplicaID: RaftNode<LogStorage.Log>] = [:]
    private var storages: [ReplicaID: LogStorage] = [:]
    private(set) var applied: [ReplicaID: [Entry]] = [:]
    private var network: [Message] = []

    init(_ count: UInt64, founders: UInt64) throws {
        for id in (1...count).map({ ReplicaID($0) }) {
            storages[id] = try LogStorage(
                id,
                founders: (1...founders).map { ReplicaID($0) },
                showsWritesEarly: true
            )
            try start(id)
        }
    }

    subscript(_ id: UInt64) -> RaftNode<LogStorage.Log> {
        get { nodes[ReplicaID(id)]! }
        _modify { yield &nodes[ReplicaID(id)]! }
    }

    mutating func flush(_ id: UInt64) throws { try storages[ReplicaID(id)]!.flush() }

    private mutating func start(_ id: ReplicaID) throws {
        var settings = RaftSettings(id: id, seed: id.raw)
        settings.checkQuorum = false
        nodes[id] = try storages[id]!.start(settings)
        applied[id] = []
    }

    /// Simulates a power failure and restart.
    ///
    /// - Parameter keepsCommitIndex: Whether the stored commit index survives the restart.
    mutating func restart(_ id: UInt64, keepsCommitIndex: Bool) throws {
        let id = ReplicaID(id)
        storages[id]!.crash()
        try start(id)
        guard !keepsCommitIndex, let node = nodes[id] else { return }
        nodes[id] = try RaftNode(
            settings: node.settings,
            hardState: HardState(term: node.term, vote: node.vote, commit: node.appliedIndex),
            configuration: node.configuration,
            applied: node.appliedIndex,
            log: node.reader
        )
    }

    private mutating func work(_ id: ReplicaID) throws {
        while nodes[id]!.hasReady {
            let ready = nodes[id]!.takeReady()
            network += ready.messages
            if let task = ready.append {
                let write = try storages[id]!.begin(task, in: &nodes[id]!)
                try storages[id]!.finish(write, syncs: task.mustSync, in: &nodes[id]!)
                network += task.responses
                nodes[id]!.appended(task.acknowledgement)
            }
            if let task = ready.apply {
                for entry in task.entries {
                    _ = try storages[id]!.apply(entry, in: &nodes[id]!)
                }
                applied[id]! += task.entries
                nodes[id]!.applied(upTo: task.entries.last!.index, bytes: task.bytes)
            }
        }
    }

    /// Advances time for some replicas, which can communicate only with each other.
    mutating func run(_ ids: [UInt64], ticks: Int = 1) throws {
        let ids = ids.map { ReplicaID($0) }
        for _ in 0..<ticks {
            for id in ids { nodes[id]!.tick() }
            for _ in 0..<20 {
                for id in ids { try work(id) }
                let sent = network
                network = []
                for message in sent where ids.contains(message.to) {
                    try? nodes[message.to]!.step(message)
                }
            }
        }
    }
}

/// Tests that a replica whose state store has an outdated membership cannot form a second quorum.
@Suite("Restarting from a stale state store")
struct StaleRowsTests {
    /// The second case reproduces the behaviour before the commit index was stored, and shows that
    /// the test can detect the bug.
    @Test(
        "Replicas that restart with a membership two changes old do not elect a leader with it",
        arguments: [true, false]
    )
    func membersOfTwoChangesAgo(keepsCommitIndex: Bool) throws {
        var group = try StoredGroup(5, founders: 3)
        // Apply the first entry, which lists the members, before campaigning.
        try group.run([1, 2, 3])
        group[1].campaign()
        try group.run([1, 2, 3])
        #expect(group[1].isLeader)
        for id in [2, 3] as [UInt64] { try group.flush(id) }
        for id in [4, 5] as [UInt64] {
            _ = try group[1].propose(
                ConfigurationChange([.init(.addVoter, ReplicaID(id))], isSingleStep: true)
            )
            try group.run([1, 2, 3, 4, 5], ticks: 3)
        }
        #expect((1...5).allSatisfy { group[$0].configuration.voters.count == 5 })

        // Two of the first three replicas lose power. Their state stores predate both changes, and
        // they cannot reach any replica with a newer membership.
        for id in [2, 3] as [UInt64] { try group.restart(id, keepsCommitIndex: keepsCommitIndex) }
        #expect(group[2].configuration.voters.count == 3, "the scene is set")
        _ = try group[1].propose([LogStorage.command(7, bytes: 1)])
        try group.run([1, 4, 5], ticks: 3)
        let kept = try #require(group.applied[ReplicaID(1)]?.last)
        #expect(!kept.payload.isEmpty, "a majority of the five has it: it is acknowledged")
        var isLed = false
        for _ in 0..<100 where !isLed {
            try group.run([2, 3])
            isLed = group[2].isLeader || group[3].isLeader
        }
        #expect(isLed == !keepsCommitIndex)
        guard keepsCommitIndex else { return }

        try group.run([1, 2, 3, 4, 5], ticks: 100)
        for id in 1...5 as ClosedRange<UInt64> {
            #expect(group.applied[ReplicaID(id)]?.contains(kept) == true, "lost on \(id)")
        }
    }
}
