package import AdminProtocol
import Backups
import MultiRaft
import NodeRuntime
import KeyFiles

/// Converts backup and recovery errors to admin command failures.
extension AdminFailure {
    /// Converts an error of a snapshot, a drill or a quorum loss recovery to a command failure.
    package static func backup(_ error: any Error) -> AdminFailure {
        switch error {
        case let failure as AdminFailure: return failure
        case let failure as SystemFailure:
            return AdminFailure(code: "E-SNAPSHOT-WRITE", message: "\(failure)")
        case let failure as CutFailure:
            return AdminFailure(code: "E-SNAPSHOT-BEHIND", message: "\(failure)")
        default:
            let failure = StartFailure(error)
            return AdminFailure(code: failure.code, message: failure.message)
        }
    }
}
