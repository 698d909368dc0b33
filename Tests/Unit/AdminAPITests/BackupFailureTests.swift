import AdminAPI
import AdminProtocol
import BackupService
import ClusterService
import MultiRaft
import NodeStorage
import Primitives
import Testing

/// Tests the error codes and messages that failed backup commands report.
@Suite("Errors of backup commands")
struct BackupFailureTests {
    private func reported(_ error: any Error) -> AdminFailure {
        .converting(AdminFailure.backup(error), health: Health(), isCut: false)
    }

    @Test("An error that has a code keeps its code and its message")
    func codedErrors() {
        let failure = AdminFailure(.diskIO, "Cannot write")
        #expect(reported(failure) == failure)
        let startFailure = StartFailure(.diskIO, "Cannot write")
        #expect(reported(startFailure) == failure)
    }

    @Test("A failure to cut the logs is reported as E-SNAPSHOT-BEHIND")
    func cutFailure() {
        let failure = reported(CutFailure(description: "timed out"))
        #expect(failure == AdminFailure(.snapshotBehind, "timed out"))
    }
}
