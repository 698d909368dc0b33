package import MatrixModel

/// How much room a node's disk has left for the log: what its partitions still take on as leaders.
package enum StorageSpace: Int, Sendable {
    case enough
    /// Nothing new is recorded, while whatever gives space or access back goes on.
    case low
    /// That is refused as well, but for the closing of accounts: only what partitions owe each other is still
    /// written.
    case critical

    func refusal<Payload: CommandPayload>(of payload: Payload) -> MatrixError? {
        switch self {
        case .enough: return nil
        case .low where payload.relieves: return nil
        case .low, .critical:
            return Payload.isRemembered && !Payload.isUrgent ? .storageFull : nil
        }
    }

    /// Receipts are wishes of clients, and the next one says the same.
    package var refusalOfReceipts: MatrixError? { self == .enough ? nil : .storageFull }
}

extension MatrixError {
    package static let storageFull = MatrixError(
        .unknown,
        "The server is low on disk space and cannot store new data. Contact your server administrator.",
        status: 503
    )
}
