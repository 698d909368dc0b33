import AdminAPI
import AdminProtocol
import BackupFormat
import BackupService
import ClusterService
import Commands
import Configuration
import GatewayCore
import GatewayTestSupport
import Homeserver
import MultiRaft
import NodeStorage
import Platform
import Primitives
import Testing

@Suite("Jobs for a restore", .timeLimit(.minutes(5)))
struct RestoreJobTests {
    @Test("The leader records the security settings once")
    func settings() async throws {
        try await TestNode.run { test in
            let leadership = Leadership { [.control] }
            let jobs = [
                SettingsRecorder.job(test.node, test.gateway, test.configuration, leadership)
            ]
            try await jobs.run("record-settings")
            try await test.node.readBarrier([.control])
            let stored = try test.node.view().reader(.control).recordedSettings()
            #expect(stored?.values == test.configuration.recordedSettings)
            let applied = test.node.applied(.control)
            try await jobs.run("record-settings")
            #expect(test.node.applied(.control) == applied)
        }
    }

    @Test("The checklist forgets the steps that are done, and keeps the open ones")
    func checklist() async throws {
        try await TestNode.run { test in
            let directory = test.configuration.data.directory
            let open = RestoreNotes(restoredAt: .now, awaitsBackup: true)
            var notes = open
            notes.pausedIntegrations = [IntegrationID(trusted: "removed")]
            try notes.write(in: directory)
            let source = SnapshotSource(node: test.node, directory: directory)
            let checklist = try RestoreChecklist(source, test.configuration)
            try await [checklist.job(test.gateway)].run("restore-checklist")
            #expect(try checklist.steps().map(\.step) == [.backups])
            #expect(try RestoreNotes.read(in: directory) == open)
        }
    }
}
