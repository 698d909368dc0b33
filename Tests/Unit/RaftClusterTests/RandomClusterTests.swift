import Foundation
import Primitives
import Raft
import Testing

/// Many short simulations of small clusters with message loss, delay and duplication, crashes,
/// network partitions, membership changes, snapshots and restarts from stale state.
/// `WARBLER_RAFT_SEEDS` sets the number of runs.
@Suite("Randomised Raft clusters")
struct RandomClusterTests {
    static let seeds = Int(ProcessInfo.processInfo.environment["WARBLER_RAFT_SEEDS"] ?? "") ?? 150

    private func run<Storage: SimulatedStorage>(
        _ seed: UInt64,
        _ options: ClusterOptions,
        on storage: Storage.Type = MemoryStorage.self
    ) throws -> RandomCluster<Storage> {
        do {
            let cluster = try RandomCluster<Storage>(seed: seed, options: options)
            try cluster.run()
            return cluster
        } catch let violation as Violation {
            throw Violation(description: "seed \(seed), \(options): \(violation)")
        }
    }

    private func checkInvariants<Storage: SimulatedStorage>(
        of replicas: Int,
        on storage: Storage.Type,
        seeds: Int
    ) throws {
        var entries = 0
        var crashes = 0
        var changes = 0
        var snapshots = 0
        var reads = 0
        for seed in 0..<UInt64(seeds) {
            var options = ClusterOptions()
            options.replicas = replicas
            options.loss = Int(seed % 4) * 6
            options.duplication = Int(seed % 3) * 8
            options.changesMembers = seed % 2 == 0
            options.showsWritesEarly = seed % 5 < 2
            options.checkQuorum = seed / 3 % 4 != 0
            options.ticks = 1 + Int(seed / 11 % 4)
            let cluster = try run(
                seed &* 0x9E37_79B9 &+ UInt64(replicas),
                options,
                on: storage
            )
            entries += cluster.committed.count
            crashes += cluster.crashes
            changes += cluster.changes
            snapshots += cluster.snapshots
            reads += cluster.readsServed
        }
        // A run in which nothing happens proves nothing.
        #expect(entries > seeds * 10)
        #expect(crashes > seeds * 5)
        #expect(reads > seeds)
        #expect(changes > seeds / 4)
        #expect(replicas < 3 || storage == LogStorage.self || snapshots > seeds / 10)
    }

    @Test("Raft's safety properties hold under random faults", arguments: [1, 2, 3, 5])
    func safety(replicas: Int) throws {
        try checkInvariants(of: replicas, on: MemoryStorage.self, seeds: Self.seeds)
    }

    @Test(
        "Raft's safety properties hold on the production storage, and all replicas have one hash chain",
        arguments: [1, 3, 5]
    )
    func production(replicas: Int) throws {
        try checkInvariants(of: replicas, on: LogStorage.self, seeds: max(8, Self.seeds / 5))
    }

    @Test("The simulation detects responses that are sent before their writes are durable")
    func findsEarlyResponses() {
        var found: UInt64?
        for seed in 0..<4_000 where found == nil {
            var options = ClusterOptions()
            options.respondsBeforeSync = true
            options.changesMembers = false
            options.replicas = seed % 2 == 0 ? 3 : 5
            options.loss = seed % 3 * 5
            options.checkQuorum = seed % 5 < 2
            options.ticks = 1 + seed % 4
            if (try? run(UInt64(seed), options)) == nil { found = UInt64(seed) }
        }
        #expect(found != nil, "they went unnoticed")
    }
}
