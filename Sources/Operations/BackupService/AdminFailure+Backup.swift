package import AdminProtocol
import BackupFormat
import Blobs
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
        case let failure as BlobError where failure.cause == .unavailable:
            return AdminFailure(
                .snapshotWrite,
                "Cannot copy the uploaded files: \(failure). Run `warbler media store status`, "
                    + "and try again when the store is available."
            )
        case let failure as CutFailure:
            return AdminFailure(.snapshotBehind, "\(failure)")
        default:
            let failure = StartFailure(error)
            return AdminFailure(failure.code, failure.message)
        }
    }
}
