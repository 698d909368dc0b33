package import KeyValue
import MessageLog
import MultiRaft
package import RocksKeyValue

/// A copy of the log without its corrupt parts, stored next to the unmodified original. Lost
/// entries appear as gaps, and the entries around and after them are present.
///
/// The copy is deleted when the last reference is released, unless it has replaced the original.
package final class SalvagedLog: Sendable {
    /// The open copy, for inspection and for recording accepted losses.
    package let store: RocksKeyValueStore
    private let copy: DatabaseCopy
    private let original: String

    package var corruptFiles: [DatabaseCopy.CorruptFile] { copy.corruptFiles }
    var unread: [DatabaseCopy.CorruptFile] { copy.unreadableEnds }
    /// An upper bound on the number of entries that any partition has in the WAL files.
    var operations: Int { copy.operations }

    /// Creates the copy.
    ///
    /// - Parameter includesTables: Whether to also read all table files to find corruption.
    init(of options: RocksOptions, includesTables: Bool) throws(StoreError) {
        original = options.path
        let source = includesTables ? try RocksKeyValueStore.openForInspection(at: options) : nil
        defer { try? source?.close() }
        let corruptTables = try source?.corruptTables() ?? []
        copy = try DatabaseCopy(
            of: options,
            to: Self.copyPath(beside: options.path),
            without: corruptTables
        )
        var copied = options
        copied.path = copy.path
        store = try RocksKeyValueStore(copied)
        if let source {
            for table in corruptTables { try store.restore(table, from: source) }
        }
    }

    deinit {
        try? store.close(flushing: false)
        try? DatabaseCopy.remove(copy.path)
    }

    /// Records which entries must be fetched from other nodes. A log that lost its end is left
    /// unchanged, because the node requests a new replica instead.
    func recordCorruptEntries(
        _ findings: [LogFinding],
        _ recovery: LogRecovery<RocksKeyValueStore, some KeyValueReader>
    ) throws {
        var batch = WriteBatch()
        for finding in findings {
            guard case .corruptEntries = finding.result else { continue }
            var log = try recovery.recover(finding.partition).log
            let holes = try log.verify(corruptEntriesMax: .max).corruptEntries.map(\.index)
            log.storeCorruptIndexes(holes, into: &batch)
        }
        try store.write(batch, sync: true)
    }

    /// Makes this copy the node's log and moves the original to `kept`. Repairing the original
    /// would still recover all data.
    package func replaceOriginal(
        keepingItAt kept: String,
        betweenSteps: () -> Void = {}
    ) throws(StoreError) {
        try store.close()
        betweenSteps()
        try copy.replaceOriginal(keepingItAt: kept, betweenSteps: betweenSteps)
        CorruptionMarker(ofLogAt: original).remove()
    }

    /// Removes a copy that an interrupted process left behind.
    static func removeLeftover(beside path: String) throws(StoreError) {
        try DatabaseCopy.remove(copyPath(beside: path))
    }

    private static func copyPath(beside path: String) -> String { path + "-undamaged" }
}
