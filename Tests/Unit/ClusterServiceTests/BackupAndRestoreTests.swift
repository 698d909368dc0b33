import ArgumentParser
import AuditLog
import AuditService
import BackupFormat
import BackupService
import ClusterService
import Commands
import Configuration
import Encryption
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import MultiRaft
import NodeStorage
import PeerLinks
import Platform
import Primitives
import Projections
import Queries
import Testing

/// Tests of the backup job, and of the restore rules that only a complete restore implements.
@Suite("Backups and restores", .timeLimit(.minutes(5)))
struct BackupAndRestoreTests {
    private func user(_ name: String) -> UserID { UserID(trusted: "@\(name):\(TestServer.name)") }

    /// Adds a backup target and its recovery file to `directory`, and runs `body` with the shipper.
    private func withShipper(
        of test: TestNode,
        to directory: String,
        _ body: (BackupShipper, [Job]) async throws -> Void
    ) async throws {
        let source = SnapshotSource(node: test.node, directory: test.files.directory)
        let (target, key) = (directory + "/target", try RecoveryKey())
        let recovery = RecoveryFile(key, signer: try source.backupKeys.anchor)
        try replaceFile(
            Array(recovery.text(for: TestServer.name).utf8),
            at: directory + "/recovery"
        )
        try NodeFiles.createDirectory(target)
        let plan = BackupPlan(
            recipient: try key.recipient.bytes,
            id: try source.open(target, access: "", fence: nil).prepare(id: randomBytes(16)),
            // This postpones the first restore drill.
            startedAt: WallTime.now.adding(milliseconds: 3_600_000)
        )
        let command = SetBackupPlan(target: target, plan: plan)
        _ = try await test.commands.perform(.setBackupPlan(command), in: .control)
        let shipper = BackupShipper(
            source,
            partitions: { test.node.partitions() },
            drills: BackupDrills(source, test.files, test.disk, test.logger),
            settings: test.configuration.testing,
            broadcast: { _ in },
            logger: test.logger
        )
        let outcome: Result<Void, any Error>
        do { outcome = .success(try await body(shipper, shipper.start())) } catch {
            outcome = .failure(error)
        }
        await onThread { shipper.stop() }
        try outcome.get()
    }

    /// Backs up a node with the backup job, restores the backup and runs `body` with the new node.
    private func restore(
        _ test: TestNode,
        to restorePoint: WallTime? = nil,
        _ body: (TestNode) async throws -> Void
    ) async throws {
        try await withDirectory { directory in
            try await withShipper(of: test, to: directory) { shipper, jobs in
                try await test.repeatUntil {
                    try await jobs.run("backup")
                    return shipper.progress.contains { $0.restorableUntil > .zero }
                }
            }
            let configuration = try TestNode.configuration(in: directory)
            try await onThread {
                try RestoreCluster(
                    configuration: configuration,
                    mode: StoreMode(),
                    recoveryFile: directory + "/recovery",
                    location: directory + "/target",
                    options: RestoreOptions.parse(restorePoint.map { ["--to", utc($0)] } ?? [])
                ).run()
            }
            try await TestNode.run(with: configuration, body)
        }
    }

    /// Runs `body` with a node and a restore point. Alice and Bob have registered before that point,
    /// and Carol after it.
    private func withRestorePoint(_ body: (TestNode, WallTime) async throws -> Void) async throws {
        try await withDirectory { directory in
            let configuration = try TestNode.configuration(in: directory)
            try await TestNode.run(with: configuration, clockLag: 60_000) { test in
                for name in ["alice", "bob"] { try await test.createUser(name) }
            }
            let restorePoint = WallTime.now.subtracting(milliseconds: 30_000)
            try await TestNode.run(with: configuration) { test in
                try await test.createUser("carol")
                try await body(test, restorePoint)
            }
        }
    }

    @Test("The backup job fails while its target is unusable")
    func stalledTarget() async throws {
        try await TestNode.run { test in
            try await withDirectory { directory in
                try await withShipper(of: test, to: directory) { shipper, jobs in
                    try removeTree(directory + "/target")
                    try await test.repeatUntil { try await !jobs.succeeds("backup") }
                    #expect(shipper.failure(of: directory + "/target") != nil)
                }
            }
        }
    }

    @Test("keepKeys: a key that was destroyed later stays destroyed, and all other keys remain")
    func keepKeys() async throws {
        try await withRestorePoint { test, restorePoint in
            func keyID(_ name: String) async throws -> UInt64 {
                try #require(await test.gateway.account(user(name))).keyID
            }
            func secret(_ id: UInt64, at test: TestNode) -> [UInt8]? {
                test.node.liveKey(id)?.withExposedBytes { Array($0) }
            }
            let (erased, kept) = try await (keyID("alice"), [keyID("bob"), keyID("carol")])
            #expect(secret(erased, at: test) != nil)
            _ = try await test.commands.perform(.destroyKeys(DestroyKeys([erased])), in: .keys)
            try await restore(test, to: restorePoint) { restored in
                #expect(try await restored.gateway.account(user("bob")) != nil)
                #expect(try await restored.gateway.account(user("carol")) == nil)
                let isDestroyed =
                    if case .destroyed = restored.node.key(erased) { true } else { false }
                #expect(isDestroyed)
                for id in kept {
                    let original = try #require(secret(id, at: test))
                    #expect(secret(id, at: restored) == original)
                }
            }
        }
    }

    @Test("keepAuditLog: later entries, monthly keys, checkpoints and metadata remain")
    func keepAuditLog() async throws {
        try await withRestorePoint { test, restorePoint in
            try await test.commands.record([AuditEvent("config.reload")])
            for action in [
                .setAuditMetadata(SetAuditMetadata("name", "later")), AuditService.signing,
            ] {
                _ = try await test.commands.perform(action, in: .audit)
            }
            let rows = test.node.view().reader(.audit)
            let (size, months) = (try rows.auditTree().size, try rows.monthKeys())
            let entries = try rows.auditEntries(0..<size)
            let checkpoint = try #require(try rows.auditCheckpoint())
            #expect(!months.isEmpty)
            try await restore(test, to: restorePoint) { restored in
                #expect(try await restored.gateway.account(user("carol")) == nil)
                let kept = restored.node.view().reader(.audit)
                #expect(try kept.auditEntries(0..<size) == entries)
                #expect(try kept.monthKeys() == months)
                #expect(try kept.auditCheckpoint() == checkpoint)
                #expect(try kept.auditMetadata("name") == "later")
                let actions = try restored.auditActions()
                #expect(actions.contains("config.reload") && actions.contains("cluster.restore"))
            }
        }
    }

    @Test("A recovered node that reaches a former peer raises the split brain alarm on both nodes")
    func splitBrain() async throws {
        try await TestNode.run { former in
            // A restored node has the server keys of its source, as a recovered node does.
            try await restore(former) { test in
                let jobs = test.view.splitBrain.start(test.view.links, test.health, test.logger)
                for job in jobs { try await jobs.run(job.name) }
                #expect(test.view.splitBrain.alarm == nil)
                let port = try await freePort()
                let peer = try await onThread {
                    try former.view.links.open(name: "former", host: "127.0.0.1", port: port)
                }
                let old = test.files.directory + "/before-recovery-\(WallTime.now.milliseconds)"
                try NodeFiles.createDirectory(old)
                let peers = PeersFile(own: NodeID(2), port: 1, nodes: [peer])
                try replaceFile(Array(peers.text.utf8), at: PeersFile.path(in: old))
                try await test.repeatUntil {
                    try await jobs.succeeds("split-brain-calls")
                        && test.view.splitBrain.alarm != nil
                }
                #expect(former.view.splitBrain.alarm != nil)
                for _ in 0..<2 { try await jobs.run("split-brain-alarm") }
                #expect(test.log.count(of: "split brain detected") == 1)
            }
        }
    }
}
