import Accounts
package import AdminProtocol
package import ClusterService
import Encryption
import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import NodeStorage
import Partitions
import Primitives
import Queries

extension AdminCommands {
    /// Converts any error of a handler. Handlers throw untyped errors, and the dispatcher calls this.
    package func failure(for error: any Error) -> AdminFailure {
        .converting(error, health: health, isCut: !node.unreachablePartitions.isEmpty)
    }
}

extension AdminFailure {
    /// Converts an error, also before the node is ready.
    ///
    /// - Parameter isCut: Whether the node cannot reach some partitions.
    package static func converting(_ error: any Error, health: Health, isCut: Bool) -> AdminFailure
    {
        switch error {
        case let failure as AdminFailure: return failure
        case ReadFailure.keyAbsent:
            return AdminFailure(
                .nodeReplay,
                "An encryption key has not reached this node yet. Try again."
            )
        case let error as StoreError where error.code == .withheld || error.code == .closed:
            return converting(MatrixError.outOfService, health: health, isCut: isCut)
        case is DecodeError, is ReadFailure, is SealError:
            return AdminFailure(.diskCorrupt, "\(error)")
        case let refusal as PermissionDenied: return .denied(refusal.reason)
        case NodeError.unconfirmed where !health.lacksQuorum && isCut:
            return AdminFailure(
                .clusterQuorum,
                "This command needs a region that this node cannot reach. Run `warbler cluster "
                    + "status`, and repeat the command when the network has been repaired."
            )
        case NodeError.unconfirmed: return Health.withoutQuorum
        case let error as MatrixError:
            // Without a quorum, the usual advice to try again would not help.
            let lacksQuorum = error.status == 503 && health.lacksQuorum
            guard !lacksQuorum else { return Health.withoutQuorum }
            let isFull = error == MatrixError.storageFull
            return AdminFailure(
                code: isFull ? ErrorCode.diskLow.rawValue : error.code.rawValue,
                message: error.message
            )
        default:
            let cause = StartFailure(error)
            let fallback: ErrorCode = error is LogError ? .diskCorrupt : .adminUnknown
            return AdminFailure(cause.code == .nodeStart ? fallback : cause.code, cause.message)
        }
    }
}
