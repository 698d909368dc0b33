import AdminProtocol
import BackupService
import MultiRaft
import NodeStorage
import Primitives
import Testing

/// Tests the error codes and messages that failed backup commands report.
@Suite("Errors of backup commands")
struct BackupFailureTests {
    @Test("An error that has a code keeps its code and its message")
    func codedErrors() {
        let failure = AdminFailure(.diskIO, "Cannot write")
        #expect(AdminFailure.backup(failure) == failure)
        let startFailure = StartFailure(.diskIO, "Cannot write")
        #expect(AdminFailure.backup(startFailure) == failure)
    }

    @Test("A failure to cut the logs is reported as E-SNAPSHOT-BEHIND")
    func cutFailure() {
        let failure = AdminFailure.backup(CutFailure(description: "timed out"))
        #expect(failure == AdminFailure(.snapshotBehind, "timed out"))
    }
}
