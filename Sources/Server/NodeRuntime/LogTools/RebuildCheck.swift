package import AdminProtocol
package import Configuration
import Glibc
import Homeserver
import KeyValue
import Keyspace
import MessageLog
import Partitions
package import Primitives
import Projections
package import RocksKeyValue
import Synchronization

/// Folds the whole log into an empty store and compares every row with the live ones
/// (`warbler rebuild`): what the log says is what the server serves.
package struct RebuildCheck {
    /// Two at once would fold into the same folder.
    private static let turn = Mutex(())
    private static let folderPrefix = "rebuild-"

    private let log: RocksKeyValueStore
    private let state: RocksKeyValueStore
    private let encryption: RocksOptions.Encryption
    private let directory: String

    private static let differencesMax = 20
    private static let rowsPerProgress: UInt64 = 20_000
    private static let keyBytesShown = 64

    package init(_ files: NodeFiles, for purpose: String = "check") {
        log = files.log
        state = files.state
        encryption = files.encryption
        directory = "\(files.directory)/\(Self.folderPrefix)\(purpose)-\(getpid())"
    }

    package func run(
        _ configuration: Configuration,
        _ progress: (AdminValue) -> Void
    ) throws -> AdminValue {
        let map = PartitionMap(count: configuration.partitions.count)
        return try alone { try run(map.groups, progress) }
    }

    /// Empties its folder.
    package func clear() throws { try DatabaseCopy.remove(directory) }

    /// One at a time, in an empty folder that goes with it.
    package func alone<Result>(_ body: () throws -> Result) throws -> Result {
        let result = try Self.turn.withLockIfAvailable { _ in
            // What an earlier run could not clear away.
            try? clear()
            defer { try? clear() }
            return try body()
        }
        guard let result else {
            throw AdminFailure(
                code: "E-ADMIN-BUSY",
                message:
                    "A rebuild check or restore drill is already running. Try again when it has finished."
            )
        }
        return result
    }

    /// Clears away what a process left that ended in the middle.
    static func removeLeftovers(in directory: String) throws {
        for name in try NodeFiles.folders(in: directory) where name.hasPrefix(folderPrefix) {
            try? DatabaseCopy.remove(directory + "/" + name)
        }
    }

    /// - Parameter backup: Folds what comes from elsewhere. The log goes on from there.
    package func run(
        _ partitions: [PartitionID],
        backup: (inout RebuiltRows) throws -> Void = { _ in },
        _ progress: (AdminValue) throws -> Void
    ) throws -> AdminValue {
        let fresh = try makeStore()
        defer { try? fresh.close(flushing: false) }
        var rebuilt = try makeRows(partitions, in: fresh)
        try backup(&rebuilt)
        // One look: the live rows stand still while the log is folded up to where they are.
        let view = state.view()
        // Behind it, so that the log reaches to where the rows are; and one look as well, for a
        // log may be trimmed meanwhile.
        let log = self.log.view()
        for (done, partition) in partitions.enumerated() {
            let end = try StateReader(rebuilt.space(of: partition), view).applied?.index ?? .zero
            try rebuilt.fold(partition, of: log, upTo: end) { index, last in
                try progress([
                    "replaying": .string(partition.description),
                    "index": .integer(Int64(index.raw)), "last_index": .integer(Int64(last.raw)),
                ])
            }
            try progress([
                "partitions_done": .integer(Int64(done + 1)),
                "partitions": .integer(Int64(partitions.count)),
            ])
        }
        var differences: [AdminValue] = []
        var rows: UInt64 = 0
        let compared: (UInt64) throws -> Void = {
            try progress(["rows_compared": .integer(Int64($0))])
        }
        let live = Side(
            rows: view,
            other: fresh,
            rebuilt: rebuilt,
            absent: "missing from the rebuilt state store"
        )
        try compare(live, isWhole: true, &differences, &rows, compared)
        var ignored: UInt64 = 0
        let again = Side(
            rows: fresh,
            other: view,
            rebuilt: rebuilt,
            absent: "missing from the live state store"
        )
        // What differs was told from the other side.
        try compare(again, isWhole: false, &differences, &ignored, compared)
        return [
            "equal": .bool(differences.isEmpty), "entries": .integer(Int64(rebuilt.entries)),
            "rows": .integer(Int64(rows)), "first_difference": differences.first ?? .null,
            "differences": .array(differences),
        ]
    }

    package func makeStore() throws -> RocksKeyValueStore {
        var options = RocksOptions(
            path: directory,
            families: [RocksFamily(.state)],
            durability: .noWAL,
            encryption: encryption
        )
        options.cacheBytes = 8 << 20
        return try RocksKeyValueStore(options)
    }

    package func makeRows(
        _ partitions: [PartitionID],
        in store: RocksKeyValueStore
    ) throws -> RebuiltRows {
        RebuiltRows(store, partitions, spaces: try spaces(of: partitions))
    }

    /// Where the live rows are: that stays for as long as the node runs.
    private func spaces(of partitions: [PartitionID]) throws -> RowSpaces {
        let view = state.view()
        var spaces = RowSpaces()
        for partition in partitions {
            let generations = try RowGenerations(of: partition, in: view)
            if let generation = generations.generation(of: .current) {
                spaces.use(RowSpace(partition, generation))
            }
        }
        return spaces
    }

    private struct Side<One: KeyValueReader, Other: KeyValueReader> {
        let rows: One
        let other: Other
        /// What lies beside them is no row, or of a generation that is about to go.
        let rebuilt: RebuiltRows
        let absent: String
    }

    /// - Parameter isWhole: Values are compared too, not only whether there is a row.
    private func compare<One, Other>(
        _ side: Side<One, Other>,
        isWhole: Bool,
        _ differences: inout [AdminValue],
        _ rows: inout UInt64,
        _ progress: (UInt64) throws -> Void
    ) throws {
        var found: [AdminValue] = []
        var count: UInt64 = 0
        var failure: (any Error)?
        try side.rows.scan(from: [], to: [], in: .state, reverse: false) { bytes, value in
            let key = Array(bytes)
            guard side.rebuilt.has(key) else { return true }
            count += 1
            do {
                if count.isMultiple(of: Self.rowsPerProgress) { try progress(count) }
                let twin = try side.other.get(key, in: .state)
                if let twin, !isWhole || twin == Array(value) { return true }
                found.append(Self.difference(key, twin == nil ? side.absent : "the values differ"))
                return found.count < Self.differencesMax
            } catch {
                failure = error
                return false
            }
        }
        if let failure { throw failure }
        differences += found
        rows = count
    }

    /// A key begins with its partition and table; the rest names rooms and people, so that only
    /// its beginning is shown, in hexadecimal.
    private static func difference(_ key: [UInt8], _ what: String) -> AdminValue {
        let space = RowSpace(ofKey: key)
        let table = space.flatMap { _ in Table(rawValue: key[RowSpace.prefixBytes]) }
        return [
            "table": .string(table.map { "\($0)" } ?? "unknown"),
            "partition": .string(space?.partition.description ?? "-"),
            "problem": .string(what),
            "key": .string(hexadecimal(key.prefix(Self.keyBytesShown))),
        ]
    }
}
