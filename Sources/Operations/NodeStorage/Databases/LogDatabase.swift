import Glibc
package import KeyValue
package import MessageLog
package import MultiRaft
import Platform
import Primitives
package import RocksKeyValue

/// The `log` database of a stopped node, with validation and repair before it is opened.
///
/// The log cannot be rebuilt, and opening it for writing modifies it: RocksDB flushes the WAL files
/// to tables up to the first corrupt byte and then deletes them, including all later data. The
/// database is therefore opened read-only first. It is opened for writing only if every partition's
/// log contains all acknowledged writes.
///
/// RocksDB's own tools cannot replace this check. Its strict recovery modes can refuse the
/// incomplete write of an ordinary power loss, and its repair drops whole tables and revives
/// deleted rows. WAL checksums do not reveal a missing or truncated file. Hard links that preserve
/// the WAL would save one replay, but a crash could interrupt their restoration.
///
/// If other nodes hold the same entries, a local loss does not prevent startup. The readable data
/// is kept, and the node fetches the rest.
package struct LogDatabase<Rows: KeyValueReader>: Sendable {
    package let options: RocksOptions
    /// The state store. It is derived from the log, so it shows how far the log extended and which
    /// other nodes hold it.
    package let rows: Rows
    /// The durability watermark as it was found at startup.
    package let watermark: DurabilityWatermark?
    /// Whether the configuration lists other nodes of the cluster.
    package var hasPeers = false
    /// Whether a join filled the log from a snapshot. Such a log has acknowledged nothing, and so has
    /// no watermark.
    var isSeeded = false
    /// The maximum size of the table files that startup scans to determine what a corrupt table
    /// lost, if no other node holds the data. For a larger log, startup reports only the
    /// corruption, and `log verify` reports its extent.
    package var scanBytesMax = 1 << 30
    /// Throws if the state store is corrupt. The state store is read to validate the log, and its
    /// corruption must not be mistaken for an unreadable log.
    package var checkRows: @Sendable () throws -> Void = {}
    /// Called between any two steps that modify the disk, so that tests can inspect the state that
    /// a crash would leave.
    package var betweenSteps: @Sendable () -> Void = {}
    private let corruptionMarker: CorruptionMarker

    package init(options: RocksOptions, rows: Rows, watermark: DurabilityWatermark?) {
        var options = options
        // Resolve symbolic links, so that a copy is created next to the log on the same disk.
        options.path = resolvedPath(options.path) ?? options.path
        self.options = options
        self.rows = rows
        self.watermark = watermark
        corruptionMarker = CorruptionMarker(ofLogAt: options.path)
    }

    /// Opens the log for writing, or creates it for a new node.
    ///
    /// - Parameter onRepair: Called if a corrupt log was replaced.
    /// - Throws: `LogCorruption` or `LogTableCorruption` if acknowledged writes are missing and no
    ///   other node has them. The files are then left unchanged.
    package func open(onRepair: (RepairedLog) -> Void = { _ in }) throws -> RocksKeyValueStore {
        try SalvagedLog.removeLeftover(beside: options.path)
        do {
            if try exists(), let problem = try problem(), let kept = try repair(problem) {
                onRepair(kept)
            }
        } catch let error where Self.isUnreadable(error) {
            try checkRows()
            guard try isReplicated() else { throw error }
            onRepair(try setAside())
        }
        betweenSteps()
        corruptionMarker.remove()
        return try RocksKeyValueStore(monitoredOptions)
    }

    /// Opens the database without modifying any file.
    package func openReadOnly() throws(StoreError) -> RocksKeyValueStore {
        try RocksKeyValueStore.openForInspection(at: options)
    }

    /// Returns a copy in which losses can be listed and accepted individually. This reads the whole
    /// log.
    package func salvage() throws(StoreError) -> SalvagedLog {
        try SalvagedLog(of: options, includesTables: true)
    }

    /// Returns whether the database exists, which is false for a new node.
    ///
    /// - Throws: `LogDatabaseMissing` if data was stored but the `CURRENT` file is missing. RocksDB
    ///   would otherwise create a new database and delete the remains of the old one.
    package func exists() throws -> Bool {
        guard access(options.path + "/CURRENT", F_OK) != 0 else { return true }
        let hasAcknowledgedWrites = watermark?.entries.contains { $0.lastIndex > .zero } ?? false
        let hasDataFiles = try RocksKeyValueStore.storedFiles(in: options.path).contains {
            $0.bytes > 0 && ($0.name.hasSuffix(".sst") || $0.name.hasSuffix(".log"))
        }
        guard !hasAcknowledgedWrites, !hasDataFiles else {
            throw LogDatabaseMissing(path: options.path)
        }
        return false
    }

    private var monitoredOptions: RocksOptions {
        var options = self.options
        options.backgroundError = { [corruptionMarker, handler = options.backgroundError] error in
            if error.code == .corruption { corruptionMarker.write(error.message) }
            handler?(error)
        }
        return options
    }

    // MARK: Validation and repair

    /// Returns `LogCorruption` if opening the log would lose acknowledged writes,
    /// `LogTableCorruption` if a table has a corrupt block, or nil.
    private func problem() throws -> (any Error)? {
        let found = try openReadOnly()
        defer { try? found.close() }
        // Verify the tables again, because a bit may have flipped only in memory.
        if let reason = corruptionMarker.reason, try !found.corruptTables().isEmpty {
            return LogTableCorruption(error: StoreError(.corruption, reason))
        }
        let recovery = LogRecovery(log: found, rows: rows, watermark: watermark)
        do {
            var lost = try recovery.findings().filter(\.isDataLoss)
            if isSeeded { lost.removeAll { $0.result == .durabilityViolation(.watermarkMissing) } }
            return lost.isEmpty ? nil : LogCorruption(findings: lost, files: [])
        } catch LogError.store(let error) where error.code == .corruption {
            return LogTableCorruption(error: error)
        }
    }

    /// Returns whether other nodes also hold the entries, according to sources other than the log.
    private func isReplicated() throws -> Bool {
        if hasPeers { return true }
        let nothing = MemoryKeyValueStore(families: LogFamilies.all)
        return try LogRecovery(log: nothing, rows: rows, watermark: watermark)
            .isReplicatedElsewhere()
    }

    /// Replaces the log with a copy of all readable data, because RocksDB returns nothing after a
    /// corrupt byte. The copy is used only if nothing is missing or other nodes have the missing
    /// entries.
    ///
    /// - Returns: The result of the repair, or nil if there is no corruption.
    private func repair(_ problem: any Error) throws -> RepairedLog? {
        do { return try copy(problem, includingTables: problem is LogTableCorruption) } catch {
            // The corruption may not be limited to the WAL files.
            guard !(problem is LogTableCorruption), case LogError.store(let cause) = error,
                cause.code == .corruption
            else { throw error }
            return try copy(LogTableCorruption(error: cause), includingTables: true)
        }
    }

    private func copy(_ problem: any Error, includingTables: Bool) throws -> RepairedLog? {
        let isReplicated = try self.isReplicated()
        if includingTables, !isReplicated, try tableBytes() > scanBytesMax { throw problem }
        let copy: SalvagedLog
        do throws(StoreError) {
            copy = try SalvagedLog(of: options, includesTables: includingTables)
        } catch {
            if isReplicated, error.code == .corruption { throw error }
            // There is no space for a copy. The original problem is the more important error to
            // report.
            throw problem
        }
        var recovery = LogRecovery(log: copy.store, rows: rows, watermark: watermark)
        // Limit how far back to search for missing entries.
        recovery.settings.recoveryEntries =
            includingTables ? .max : MessageLogSettings().recoveryEntries + copy.operations
        let findings = try recovery.findings()
        if findings.isEmpty, copy.corruptFiles.isEmpty, includingTables { return nil }
        if !findings.isEmpty {
            // Use the default settings, which read only the end of each log.
            let ends = LogRecovery(log: copy.store, rows: rows, watermark: watermark)
            guard try isReplicated || ends.isReplicatedElsewhere() else {
                // If nothing was acknowledged after the last write, any data beyond it is
                // irrelevant.
                let isEndNamed = copy.corruptFiles.isEmpty && watermark != nil
                throw LogCorruption(
                    findings: findings,
                    files: isEndNamed ? copy.unread : copy.corruptFiles
                )
            }
            betweenSteps()
            try copy.recordCorruptEntries(findings, recovery)
        }
        try LogRecovery(log: copy.store, rows: rows, watermark: watermark)
            .removeCorruptSnapshots(from: copy.store)
        betweenSteps()
        let kept = quarantinePath
        try copy.replaceOriginal(keepingItAt: kept, betweenSteps: betweenSteps)
        return RepairedLog(corruptFiles: copy.corruptFiles, findings: findings, original: kept)
    }

    private func tableBytes() throws(StoreError) -> Int {
        try RocksKeyValueStore.storedFiles(in: options.path).reduce(0) { total, file in
            total + (file.name.hasSuffix(".sst") ? Int(file.bytes) : 0)
        }
    }

    // MARK: Unreadable logs

    /// Returns whether nothing can be salvaged, because `CURRENT` is missing or the `MANIFEST` or a
    /// table's index is corrupt. Other failures may be gone at the next start.
    private static func isUnreadable(_ error: any Error) -> Bool {
        if let error = error as? StoreError { return error.code == .corruption }
        return error is LogDatabaseMissing
    }

    /// Moves the log aside. The node starts with an empty log and rebuilds all its replicas from
    /// other nodes.
    private func setAside() throws(StoreError) -> RepairedLog {
        let kept = quarantinePath
        let isMoved = try DatabaseCopy.setAside(options.path, at: kept)
        return RepairedLog(corruptFiles: [], findings: [], original: isMoved ? kept : nil)
    }

    private var quarantinePath: String {
        var seconds = time(nil)
        while access("\(options.path)-damaged-\(seconds)", F_OK) == 0 { seconds += 1 }
        return "\(options.path)-damaged-\(seconds)"
    }
}

extension LogFinding {
    /// Whether written data is missing, which means that a file is corrupt, truncated or absent.
    /// This can be repaired only until the database is opened for writing. Opening does not affect
    /// other findings, so the node handles them later.
    ///
    /// A missing watermark is included, because a corrupt file cannot be ruled out without it.
    fileprivate var isDataLoss: Bool {
        switch result {
        case .durabilityViolation(.endMissing), .durabilityViolation(.termOlder),
            .durabilityViolation(.voteDiffers),
            .durabilityViolation(.replicaOlder), .durabilityViolation(.watermarkMissing):
            true
        default: false
        }
    }
}

/// The result of replacing a corrupt log.
package struct RepairedLog: Sendable {
    /// The corruption that was found. It is empty if none of the log was readable.
    package let corruptFiles: [DatabaseCopy.CorruptFile]
    /// The missing data, which is fetched from other nodes.
    package let findings: [LogFinding]
    /// The path to which the original log was moved, or nil if there was no log.
    package let original: String?
}

/// An error that reports lost or corrupt acknowledged entries. No file was modified.
package struct LogCorruption: Error {
    /// The losses. This array is never empty.
    package let findings: [LogFinding]
    /// The files that explain the losses, if any. Repairing these files recovers their data.
    package let files: [DatabaseCopy.CorruptFile]
}

/// An error that reports a corrupt block in a table file of the log. The extent of the loss was not
/// determined, and no file was modified.
package struct LogTableCorruption: Error {
    /// The underlying error, which names the table file.
    package let error: StoreError
}

/// An error that reports that the log database is missing although entries were stored in it.
package struct LogDatabaseMissing: Error {
    package let path: String
}
