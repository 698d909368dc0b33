package import AdminProtocol
import BackupFormat
import Blobs
import MultiRaft
import NodeStorage
import Platform
import Primitives

extension AdminFailure {
    /// Explains the errors that have a special meaning in a snapshot, a drill or a quorum loss
    /// recovery. The dispatcher converts all others.
    package static func backup(_ error: any Error) -> any Error {
        switch error {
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
        default: return error
        }
    }
}
