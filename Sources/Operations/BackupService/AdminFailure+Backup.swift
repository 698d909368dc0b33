package import AdminProtocol
import BackupFormat
import MultiRaft
import NodeStorage
import Platform
import Primitives

/// Converts backup and recovery errors to admin command failures.
extension AdminFailure {
    /// Converts an error of a snapshot, a drill or a quorum loss recovery to a command failure.
    package static func backup(_ error: any Error) -> AdminFailure {
        switch error {
        case let failure as AdminFailure: return failure
        case let failure as SystemFailure:
            return AdminFailure(.snapshotWrite, "\(failure)")
        case let failure as CutFailure:
            return AdminFailure(.snapshotBehind, "\(failure)")
        default:
            let failure = StartFailure(error)
            return AdminFailure(failure.code, failure.message)
        }
    }
}
