import AdminProtocol
import BackupService
import MultiRaft
import NodeRuntime
import Testing

/// Tests the error codes and messages that failed backup commands report.
@Suite("Errors of backup commands")
struct BackupFailureTests {
    @Test("An error that has a code keeps its code and its message")
    func codedErrors() {
        let failure = AdminFailure(code: "E-DISK-IO", message: "Cannot write")
        #expect(AdminFailure.backup(failure) == failure)
        let startFailure = StartFailure("E-DISK-IO", "Cannot write", exitStatus: 74)
        #expect(AdminFailure.backup(startFailure) == failure)
    }

    @Test("A failure to cut the logs is reported as E-SNAPSHOT-BEHIND")
    func cutFailure() {
        let failure = AdminFailure.backup(CutFailure(description: "timed out"))
        #expect(failure == AdminFailure(code: "E-SNAPSHOT-BEHIND", message: "timed out"))
    }
}
