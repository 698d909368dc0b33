import Accounts
import AdminProtocol
import AuditLog
import Blobs
import ClusterService
import Commands
import Configuration
import Encryption
import Foundation
import GatewayCore
import GatewayTestSupport
import Homeserver
import KeyFiles
import KeyValue
import MatrixModel
import Media
import MultiRaft
import NodeStorage
import Observability
import Platform
import Primitives
import Projections
import RocksKeyValue
import Testing

@Suite("Jobs that maintain the data directory", .timeLimit(.minutes(5)))
struct StorageJobTests {
    private func exists(_ path: String) -> Bool { FileManager.default.fileExists(atPath: path) }

    private func startMaintenance(_ maintenance: NodeMaintenance) async -> [Job] {
        await onThread { maintenance.start() }
    }

    @Test(
        "A nearly full disk is reported, but a single node stays ready",
        arguments: [true, false]
    )
    func status(isFull: Bool) async throws {
        try await TestNode.run({ $0.storage.reserveLowBytes = isFull ? .max : 0 }) { test in
            let jobs = await startMaintenance(test.makeMaintenance())
            try await jobs.run("node-status")
            let space = SpaceMonitor(test.view, test.disk, test.health, test.logger)
            try await [space.start()].run("disk-space")
            try await withHTTPServer { server, _ in
                let monitor = ServingMonitor(test.view, test.health, test.disk, server, test.logger)
                { [] }
                try await monitor.start().run("serving")
            }
            #expect(test.health.isReady)
            #expect(test.health.report.problems == (isFull ? ["out_of_space"] : nil))
        }
    }

    @Test("The state store is flushed and the scrub position is saved at every sixtieth run")
    func flushAndScrub() async throws {
        try await TestNode.run { test in
            try await test.createUser("alice")
            let maintenance = test.makeMaintenance()
            let jobs = await startMaintenance(maintenance)
            for run in 1...60 {
                try await jobs.run("state-flush")
                try await jobs.run("log-scrub")
                #expect((maintenance.lastFlush != nil) == (run == 60))
                #expect(exists(test.files.directory + "/scrub") == (run == 60))
            }
            #expect(test.log.count(of: "corrupt") == 0)
        }
    }

    @Test("The data key is rotated only when it has reached its maximum age", arguments: [0, 7])
    func keyRotation(days: Int) async throws {
        try await TestNode.run({ $0.keys.rotationDays = days }) { test in
            let jobs = await startMaintenance(test.makeMaintenance())
            let before = test.files.nodeRing.ring.current(.data).epoch
            try await jobs.run("key-rotation")
            #expect(test.files.nodeRing.ring.current(.data).epoch == before + (days == 0 ? 1 : 0))
        }
    }

    @Test("The data from before a recovery is deleted after a week", arguments: [6, 8] as [UInt64])
    func oldDirectories(days: UInt64) async throws {
        try await TestNode.run { test in
            let jobs = await startMaintenance(test.makeMaintenance())
            let time = WallTime.now.subtracting(milliseconds: days * 86_400_000)
            let path = test.files.directory + "/before-recovery-\(time.milliseconds)"
            try NodeFiles.createDirectory(path)
            try await jobs.run("old-directories")
            #expect(exists(path) == (days < 7))
        }
    }

    @Test("Rows that become obsolete after the start are deleted, and current rows remain")
    func replacedRows() async throws {
        /// Stores a row in a generation of an old layout, and returns the row's key.
        func addOldRow(to test: TestNode) throws -> [UInt8] {
            var generations = try RowGenerations(of: .audit, in: test.files.state)
            let key = RowSpace(.audit, generations.begin(RowLayout(1))).prefix + [0xF0]
            var batch = WriteBatch()
            batch.put(key, [1], in: .state)
            batch.put(RowGenerations.key(of: .audit), generations.encoded, in: .state)
            try test.files.state.write(batch, sync: false)
            try test.files.state.flush(wait: true)
            return key
        }
        try await withDirectory { directory in
            let configuration = try TestNode.configuration(in: directory)
            // The job looks for other layouts only if the node has found one at its start.
            try await TestNode.run(with: configuration) { _ = try addOldRow(to: $0) }
            try await TestNode.run(with: configuration) { test in
                try await test.commands.record([AuditEvent("config.reload")])
                let jobs = await startMaintenance(test.makeMaintenance())
                try await test.repeatUntil { test.log.count(of: "deleted obsolete") == 1 }
                let key = try addOldRow(to: test)
                try await jobs.run("replaced-rows")
                #expect(try test.files.state.get(key, in: .state) == nil)
                #expect(try test.auditActions().contains("config.reload"))
            }
        }
    }

    @Test("Maintenance jobs without work leave a healthy single node unchanged")
    func nothingToDo() async throws {
        try await TestNode.run { test in
            let alice = try await test.createUser("alice")
            let jobs = await startMaintenance(test.makeMaintenance())
            for name in [
                "clock-skew", "closed-timestamp", "free-memory", "last-contact", "replaced-rows",
            ] {
                try await jobs.run(name)
            }
            #expect(test.log.count(of: "clock") == 0)
            #expect(try await test.gateway.account(alice) != nil)
        }
    }

    @Test(
        "The search job indexes a room even on a busy node, and starts again if its files are deleted",
        arguments: [false, true]
    )
    func searchIndex(isBusy: Bool) async throws {
        try await TestNode.run({ $0.testing.searchIndexQuietSeconds = 0 }) { test in
            try await test.createUser("alice")
            try await ServerNotices(test.gateway)
                .sendAlert("Hello", as: test.node.mintCommandID(), to: ["alice"])
            let jobs = SearchIndexService(
                test.gateway.reading,
                test.feed,
                test.files,
                test.disk,
                test.configuration,
                test.metrics,
                test.logger,
                isBusy: { isBusy }
            ).jobs
            func isComplete() -> Bool {
                test.metrics.prometheusText().contains("\nwarbler_search_index_pending_rooms 0\n")
            }
            func build() async throws {
                #expect(!isComplete())
                try await test.repeatUntil {
                    try await jobs.succeeds("search-index") && isComplete()
                }
            }
            try await build()
            try removeTree(test.files.directory + "/search-index")
            #expect(try await !jobs.succeeds("search-index"))
            try await build()
            #expect(test.log.count(of: "search index is unusable") == 1)
            try await ServerNotices(test.gateway)
                .sendAlert("Again", as: test.node.mintCommandID(), to: ["alice"])
            try await test.repeatUntil { !isComplete() }
            try await build()
            // Stopping the job closes the index.
            try await jobs.running {}
        }
    }

    // MARK: Media

    /// Returns a name in the part of the media directory that the first cleanup covers.
    private func blob(_ number: UInt8) -> Digest {
        Digest([0] + [UInt8](repeating: number, count: Digest.count - 1))
    }

    private func writeFile(_ blob: Digest, modified: Date, _ test: TestNode) throws {
        let folder = test.files.directory + "/media/00"
        let path = "\(folder)/\(blob.description.dropFirst(2))"
        try NodeFiles.createDirectory(folder)
        try replaceFile([1], at: path)
        try FileManager.default.setAttributes([.modificationDate: modified], ofItemAtPath: path)
    }

    /// Runs `body` with a node whose rows reference `blob(1)`, but which lacks that file.
    private func withMissingFile(
        peers: [NodeID] = [],
        isRegional: Bool = false,
        _ body: (TestNode, BlobReplicator, [Job]) async throws -> Void
    ) async throws {
        try await TestNode.run { test in
            if isRegional {
                let user = UserID(trusted: "@alice:\(test.node.serverName)")
                let command = AssignAccountHome(AccountHome(of: user, in: PartitionID(4)))
                try await test.commands.perform(
                    .assignAccountHome(command),
                    in: test.node.partition(of: user)
                )
            }
            let alice = try await test.createUser("alice")
            #expect((test.node.partition(of: alice) == PartitionID(4)) == isRegional)
            let upload = StoreMedia(
                userID: alice,
                mediaID: "file",
                isAwaited: false,
                blob: blob(1),
                size: 1,
                details: MediaDetails(key: randomBytes(32), type: "text/plain", name: "")
            )
            _ = try await test.commands.perform(
                .storeMedia(upload),
                in: test.node.partition(of: alice)
            )
            try await test.withReplicator(peers: peers) { replicator in
                try await body(test, replicator, replicator.start(test.commands))
            }
        }
    }

    @Test(
        "Completeness is checked more often while a peer may have a file",
        arguments: [true, false]
    )
    func mediaCompleteness(hasPeer: Bool) async throws {
        try await withMissingFile(peers: hasPeer ? [NodeID(2)] : []) { _, _, jobs in
            let pause = await ScheduledJob.alwaysDue(try jobs.named("media-completeness")).runStep()
            #expect(pause == .milliseconds(hasPeer ? 200 : 1_000))
        }
    }

    @Test("The retry job finds a lost file that an administrator has put back")
    func mediaRetry() async throws {
        try await withMissingFile { test, replicator, jobs in
            try await test.repeatUntil { replicator.lost == 1 }
            try writeFile(blob(1), modified: Date(), test)
            try await jobs.run("media-retry")
            try await test.repeatUntil { replicator.lost == 0 }
            #expect(replicator.statistics.missing == 0)
        }
    }

    @Test(
        "The cleanup job deletes only files that are old and unreferenced",
        arguments: [false, true]
    )
    func mediaCleanup(isRegional: Bool) async throws {
        try await withMissingFile(isRegional: isRegional) { test, _, jobs in
            let old = Date(timeIntervalSinceNow: -2 * 86_400)
            try writeFile(blob(1), modified: old, test)
            try writeFile(blob(2), modified: old, test)
            try writeFile(blob(3), modified: Date(), test)
            try await jobs.run("media-cleanup")
            let left = BlobDirectory(of: test.files.directory + "/media").names(beginningWith: 0)
            #expect(Set(left) == [blob(1), blob(3)])
        }
    }
}
