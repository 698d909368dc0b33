import Accounts
package import AdminProtocol
import ClusterService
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
        switch error {
        case let failure as AdminFailure: return failure
        case let error as KeyError: return AdminFailure(error.code, error.fullMessage)
        case ReadFailure.keyAbsent:
            return AdminFailure(
                .nodeReplay,
                "An encryption key has not reached this node yet. Try again."
            )
        case let error as StoreError where error.code == .withheld || error.code == .closed:
            return failure(for: MatrixError.outOfService)
        case is StoreError, is UnsupportedFormat, is LogError, is LogCorruption,
            is LogTableCorruption,
            is UnappliableEntry:
            let cause = StartFailure(error)
            return AdminFailure(cause.code == .nodeStart ? .diskCorrupt : cause.code, cause.message)
        case is DecodeError, is ReadFailure, is SealError:
            return AdminFailure(.diskCorrupt, "\(error)")
        case let refusal as PermissionDenied: return .denied(refusal.reason)
        case NodeError.unconfirmed where !health.lacksQuorum && !node.unreachablePartitions.isEmpty:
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
        default: return AdminFailure(.adminUnknown, "\(error)")
        }
    }
}
