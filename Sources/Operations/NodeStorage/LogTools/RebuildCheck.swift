package import AdminProtocol
package import Configuration
import Dispatch
import Glibc
import Homeserver
import KeyValue
package import MatrixModel
import MessageLog
import MultiRaft
import Observability
import Partitions
package import Primitives
import Projections
package import RocksKeyValue

/// The check behind `warbler rebuild`. It loads the Raft snapshots into an empty store, replays the
/// log after them, and compares every row with the live state store.
package struct RebuildCheck {
    /// Concurrent checks would write to the same directory.
    private static let turn = DispatchSemaphore(value: 1)
    /// The time for which a check waits for another one. The first scheduled drill begins just when
    /// an administrator tests a new target.
    private static let queueSeconds = 60
    private static let directoryPrefix = "rebuild-"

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
        directory = "\(files.directory)/\(Self.directoryPrefix)\(purpose)-\(getpid())"
    }

    package func run(
        _ configuration: Configuration,
        _ progress: (JSONValue) -> Void
    ) throws -> RebuildResponse {
        let map = PartitionMap(count: configuration.partitions.count)
        do {
            return try exclusively { try run(map.groups, progress) }
        } catch let failure as CutFailure {
            throw AdminFailure(.snapshotBehind, failure.description)
        }
    }

    /// Deletes the working directory.
    package func clear() throws { try DatabaseCopy.remove(directory) }

    /// Runs `body` with an empty working directory that is deleted afterwards. Throws if another
    /// check is running.
    ///
    /// - Parameter waits: Whether to wait for that check first, for at most a minute.
    package func exclusively<Result>(
        waits: Bool = true,
        _ body: () throws -> Result
    ) throws -> Result {
        let deadline = DispatchTime.now() + .seconds(waits ? Self.queueSeconds : 0)
        guard Self.turn.wait(timeout: deadline) == .success else {
            throw AdminFailure(
                .adminBusy,
                "A rebuild check or restore drill is already running. Try again when it has finished."
            )
        }
        defer { Self.turn.signal() }
        // An earlier run may have failed to clean up.
        try? clear()
        defer { try? clear() }
        return try body()
    }

    /// Deletes the working directories of processes that were interrupted.
    static func removeLeftovers(in directory: String) throws {
        for name in try NodeFiles.subdirectories(in: directory)
        where name.hasPrefix(directoryPrefix) {
            try? DatabaseCopy.remove(directory + "/" + name)
        }
    }

    /// Rebuilds the partitions and compares them with the live state store.
    ///
    /// - Parameter backupEnds: The last index of each partition that `backup` applies.
    /// - Parameter backup: Loads Raft snapshots and entries from another source first. The replay
    ///   continues from there with the local log.
    /// - Throws: `CutFailure` if a partition cannot be compared yet.
    package func run(
        _ partitions: [PartitionID],
        backupEnds: [PartitionID: LogIndex]? = nil,
        backup: (inout RebuiltRows) throws -> Void = { _ in },
        _ progress: (JSONValue) throws -> Void
    ) throws -> RebuildResponse {
        let fresh = try makeStore()
        defer { try? fresh.close(flushing: false) }
        // Use one view, so that the live rows do not change during the replay.
        let view = state.view()
        // Take the view of the log second, so that it covers everything in the state store. The log
        // itself may be truncated meanwhile.
        let log = self.log.view()
        if let backupEnds { try checkReachesBack(log, to: backupEnds, in: partitions) }
        var rebuilt = RebuiltRows(fresh, partitions, spaces: try spaces(of: partitions, in: view))
        try backup(&rebuilt)
        for (done, partition) in partitions.enumerated() {
            let end = try StateReader(rebuilt.space(of: partition), view).applied?.index ?? .zero
            if backupEnds == nil {
                try rebuilt.loadSnapshot(of: partition, in: log) { chunk, count in
                    try progress([
                        "loading": .string(partition.description),
                        "chunk": .integer(Int64(chunk)), "chunks": .integer(Int64(count)),
                    ])
                }
            }
            guard end >= rebuilt.end(of: partition) else {
                throw CutFailure(
                    description: "Cannot check partition \(partition): its state store on this "
                        + "node is older than the Raft snapshot or backup, for example after a "
                        + "crash. Repeat the check when the node is running and has caught up."
                )
            }
            try rebuilt.apply(partition, of: log, upTo: end) { index, last in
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
        var differences: [RebuildResponse.Difference] = []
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
        try compare(live, comparesValues: true, &differences, &rows, compared)
        var ignored: UInt64 = 0
        let again = Side(
            rows: fresh,
            other: view,
            rebuilt: rebuilt,
            absent: "missing from the live state store"
        )
        // The first pass has already reported differing values.
        try compare(again, comparesValues: false, &differences, &ignored, compared)
        return RebuildResponse(
            entries: Int64(rebuilt.entries),
            rows: Int64(rows),
            differences: differences
        )
    }

    /// Throws if a log has been truncated after the end of a backup.
    private func checkReachesBack(
        _ log: RocksView,
        to ends: [PartitionID: LogIndex],
        in partitions: [PartitionID]
    ) throws {
        for partition in partitions {
            let base = try MessageLog.recover(partition, from: log, watermark: nil).log.base
            guard base.index > ends[partition] ?? .zero else { continue }
            throw CutFailure(
                description: "The backup is behind the log of partition \(partition) on this node. "
                    + "Run the drill again when `warbler backup status` shows that it is current."
            )
        }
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
        RebuiltRows(store, partitions, spaces: try spaces(of: partitions, in: state.view()))
    }

    /// Returns the row spaces of the live state store.
    private func spaces(of partitions: [PartitionID], in view: RocksView) throws -> RowSpaces {
        var spaces = RowSpaces()
        for partition in partitions {
            let generations = try RowGenerations(of: partition, in: view)
            if let generation = generations.generation(of: BuildInfo.release.layout) {
                spaces.use(RowSpace(partition, generation))
            } else if !generations.layouts.isEmpty {
                throw CutFailure(
                    description: "Cannot check partition \(partition): its state store was written "
                        + "by another release. Start the node with this release, and then repeat "
                        + "the check."
                )
            }
        }
        return spaces
    }

    private struct Side<One: KeyValueReader, Other: KeyValueReader> {
        let rows: One
        let other: Other
        /// The rebuilt partitions. Keys outside them are not rows, or belong to a generation that
        /// is about to be deleted.
        let rebuilt: RebuiltRows
        let absent: String
    }

    /// Looks up every row of one side in the other side.
    ///
    /// - Parameter comparesValues: Whether to compare values as well as the presence of rows.
    private func compare<One, Other>(
        _ side: Side<One, Other>,
        comparesValues: Bool,
        _ differences: inout [RebuildResponse.Difference],
        _ rows: inout UInt64,
        _ progress: (UInt64) throws -> Void
    ) throws {
        var found: [RebuildResponse.Difference] = []
        var count: UInt64 = 0
        var failure: (any Error)?
        try side.rows.scan(from: [], to: [], in: .state, reverse: false) { bytes, value in
            let key = Array(bytes)
            guard side.rebuilt.has(key) else { return true }
            count += 1
            do {
                if count.isMultiple(of: Self.rowsPerProgress) { try progress(count) }
                let counterpart = try side.other.get(key, in: .state)
                if let counterpart, !comparesValues || counterpart == Array(value) { return true }
                found.append(
                    Self.difference(key, counterpart == nil ? side.absent : "the values differ")
                )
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

    /// Describes a difference. After the partition and table, a key names rooms and users, so only
    /// its beginning is shown, in hexadecimal.
    private static func difference(_ key: [UInt8], _ what: String) -> RebuildResponse.Difference {
        let space = RowSpace(ofKey: key)
        let table = space.flatMap { _ in Table(rawValue: key[RowSpace.prefixBytes]) }
        return .init(
            table: table.map { "\($0)" } ?? "unknown",
            partition: space?.partition.description ?? "-",
            problem: what,
            key: hexadecimal(key.prefix(Self.keyBytesShown))
        )
    }
}
