package import MatrixModel

/// The level of free disk space on a node, which determines the commands that its leaders still
/// accept.
package enum StorageSpace: UInt8, Sendable {
    case enough
    /// New data is rejected. Commands that free space or revoke access are still accepted.
    case low
    /// Only urgent commands, such as account deactivation, and internal commands between partitions
    /// are accepted.
    case critical

    /// Returns the error with which to reject `payload` at this level, or nil if the command is
    /// accepted.
    func rejection<Payload: CommandPayload>(of payload: Payload) -> MatrixError? {
        switch self {
        case .enough: return nil
        case .low where payload.isAllowedOnLowDisk: return nil
        case .low, .critical:
            if let confirmed = payload as? Confirmed {
                return rejection(of: confirmed.action.payload)
            }
            return Payload.storesResult && !Payload.isUrgent ? .storageFull : nil
        }
    }

    /// The error with which to reject receipts, or nil. Receipts are safe to reject, because a
    /// client's next receipt supersedes them.
    package var receiptRejection: MatrixError? { self == .enough ? nil : .storageFull }
}

extension MatrixError {
    package static let storageFull = MatrixError(
        .unknown,
        "The server is low on disk space and cannot store new data. Contact your server administrator.",
        status: 503
    )
}
