import BackupFormat

/// A background worker's permission to change a backup target.
struct TargetAccess: Sendable {
    /// The number of concurrent requests in `forEach`.
    private static let width = 8

    let target: BackupTarget
    /// The ID that the target must have.
    let id: [UInt8]
    /// Returns false once the shipper has stopped, and while it cannot use the target.
    let isAllowed: @Sendable () -> Bool

    /// Confirms the target's ID, and then makes a small change for each item in parallel.
    func forEach<Item: Sendable>(
        _ items: [Item],
        _ change: @escaping @Sendable (Item) throws -> Void
    ) throws {
        guard !items.isEmpty else { return }
        try target.check(id: id)
        try ParallelTransfers.map(items, width: Self.width) { item in
            guard isAllowed() else { throw ArchiveError.unreachable("the backup was interrupted") }
            try change(item)
        }
    }
}
