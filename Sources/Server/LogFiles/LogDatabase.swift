import Glibc
package import KeyValue
package import MessageLog
package import MultiRaft
import Primitives
package import RocksKeyValue
import Platform

/// The `log` database of a node that does not run.
///
/// It cannot be made anew, and to open it for writing is to change it: RocksDB puts the write-ahead
/// files into tables up to the first byte that is damaged, and then deletes them, with all that lay
/// behind. So it is looked at first, and opened for writing only once every partition's log is what
/// was promised (Specs/Explanation/Decisions/0004-validate-before-writing.md).
///
/// Where other nodes hold the same records, what is lost here is no reason to stay away: what can be read
/// is kept, and the node fetches the rest (architecture 2.10).
package struct LogDatabase<Rows: KeyValueReader>: Sendable {
    package let options: RocksOptions
    /// Folded from the log, so they bear witness of how far it reached, and of who else holds it.
    package let rows: Rows
    /// As this start found it.
    package let mark: Mark?
    /// The configuration names other nodes of the cluster.
    package var hasPeers = false
    /// Bytes of tables that a start reads to tell what is lost with a damaged one, where nobody else has
    /// it. Of a larger log it names the damage only: `log verify` says how far it is.
    package var lookedThroughBytesMax = 1 << 30
    /// Throws what is damaged of the rows: read to judge the log, they must not pass for a log that cannot
    /// be read.
    package var checkRows: @Sendable () throws -> Void = {}
    /// Called between any two steps that change the disk: a test looks at what a crash would leave.
    package var betweenSteps: @Sendable () -> Void = {}
    private let suspicion: LogSuspicion

    package init(options: RocksOptions, rows: Rows, mark: Mark?) {
        var options = options
        // A copy lies beside it, on the same disk, also when a link leads there.
        options.path = resolvedPath(options.path) ?? options.path
        self.options = options
        self.rows = rows
        self.mark = mark
        suspicion = LogSuspicion(ofLogAt: options.path)
    }

    /// For a node that goes on with it, or begins one. Where something that was promised is not there, and
    /// nobody else has it, it throws `LogDamage` or `LogTableDamage` and leaves every byte as it is.
    ///
    /// - Parameter mended: Told when another log took the place of a damaged one.
    package func open(mended: (MendedLog) -> Void = { _ in }) throws -> RocksKeyValueStore {
        try UndamagedLog.removeLeftover(beside: options.path)
        do {
            if try isThere(), let trouble = try trouble(), let kept = try mend(trouble) {
                mended(kept)
            }
        } catch let error where Self.isBeyondReading(error) {
            try checkRows()
            guard try isShared() else { throw error }
            mended(try setAside())
        }
        betweenSteps()
        suspicion.lower()
        return try RocksKeyValueStore(watched)
    }

    /// To look at: not a byte of it changes.
    package func look() throws(StoreError) -> RocksKeyValueStore {
        try RocksKeyValueStore.looking(at: options)
    }

    /// A copy in which losses can be named one by one, and accepted. Takes as long as it takes to
    /// read the whole log.
    package func undamaged() throws(StoreError) -> UndamagedLog {
        try UndamagedLog(of: options, includesTables: true)
    }

    /// False for a new node. A database without its CURRENT is none for RocksDB: it would make
    /// another in its place, and clear away what is left of the one that was there.
    package func isThere() throws -> Bool {
        guard access(options.path + "/CURRENT", F_OK) != 0 else { return true }
        let isPromised = mark?.entries.contains { $0.lastIndex > .zero } ?? false
        let isLeft = try RocksKeyValueStore.storedFiles(in: options.path).contains {
            $0.bytes > 0 && ($0.name.hasSuffix(".sst") || $0.name.hasSuffix(".log"))
        }
        guard !isPromised, !isLeft else { throw LogDatabaseMissing(path: options.path) }
        return false
    }

    private var watched: RocksOptions {
        var options = self.options
        options.backgroundError = { [suspicion, told = options.backgroundError] error in
            if error.code == .corruption { suspicion.raise(error.message) }
            told?(error)
        }
        return options
    }

    // MARK: The verdict

    /// Why what RocksDB would make of the log is not what was promised: `LogDamage`, or
    /// `LogTableDamage` where a table has a damaged block.
    private func trouble() throws -> (any Error)? {
        let found = try look()
        defer { try? found.close() }
        // A bit may have flipped in memory only.
        if let reason = suspicion.reason, try !found.damagedTables().isEmpty {
            return LogTableDamage(error: StoreError(.corruption, reason))
        }
        let recovery = LogRecovery(log: found, rows: rows, mark: mark)
        do {
            let lost = try recovery.findings().filter(\.isGone)
            return lost.isEmpty ? nil : LogDamage(findings: lost, files: [])
        } catch LogError.store(let error) where error.code == .corruption {
            return LogTableDamage(error: error)
        }
    }

    /// Whether others hold the records too, as far as anything but the log says it.
    private func isShared() throws -> Bool {
        if hasPeers { return true }
        let nothing = MemoryKeyValueStore(families: LogFamilies.all)
        return try LogRecovery(log: nothing, rows: rows, mark: mark).isHeldElsewhere()
    }

    /// RocksDB hands out nothing of what lies behind a damaged byte. A copy has all that can be read. It
    /// takes the log's place when nothing is missing in it, or nothing that others do not have.
    ///
    /// - Returns: nil where there is no damage.
    private func mend(_ trouble: any Error) throws -> MendedLog? {
        do { return try copy(trouble, includingTables: trouble is LogTableDamage) } catch {
            // The write-ahead files were not all that is damaged.
            guard !(trouble is LogTableDamage), case LogError.store(let cause) = error,
                cause.code == .corruption
            else { throw error }
            return try copy(LogTableDamage(error: cause), includingTables: true)
        }
    }

    private func copy(_ trouble: any Error, includingTables: Bool) throws -> MendedLog? {
        let isShared = try self.isShared()
        if includingTables, !isShared, try tableBytes() > lookedThroughBytesMax { throw trouble }
        let copy: UndamagedLog
        do throws(StoreError) {
            copy = try UndamagedLog(of: options, includesTables: includingTables)
        } catch {
            if isShared, error.code == .corruption { throw error }
            // No room for a copy: the verdict is what must be told.
            throw trouble
        }
        var recovery = LogRecovery(log: copy.store, rows: rows, mark: mark)
        // How far back something may be missing.
        recovery.settings.recoveryRecords =
            includingTables ? .max : MessageLogSettings().recoveryRecords + copy.operations
        let findings = try recovery.findings()
        if findings.isEmpty, copy.damage.isEmpty, includingTables { return nil }
        if !findings.isEmpty {
            // Not by all that was just read, but by the ends.
            let ends = LogRecovery(log: copy.store, rows: rows, mark: mark)
            guard try isShared || ends.isHeldElsewhere() else {
                // Where nothing was promised behind the last write, what lies there says nothing.
                let isEndNamed = copy.damage.isEmpty && mark != nil
                throw LogDamage(findings: findings, files: isEndNamed ? copy.unread : copy.damage)
            }
            betweenSteps()
            try copy.noteHoles(findings, recovery)
        }
        betweenSteps()
        let kept = keptPath
        try copy.replaceOriginal(keepingItAt: kept, betweenSteps: betweenSteps)
        return MendedLog(damage: copy.damage, findings: findings, original: kept)
    }

    private func tableBytes() throws(StoreError) -> Int {
        try RocksKeyValueStore.storedFiles(in: options.path).reduce(0) { total, file in
            total + (file.name.hasSuffix(".sst") ? Int(file.bytes) : 0)
        }
    }

    // MARK: A log that cannot be read

    /// Nothing can be kept of what has no CURRENT, or a MANIFEST or a table's index that is damaged. What
    /// fails for another reason may be there again at the next start.
    private static func isBeyondReading(_ error: any Error) -> Bool {
        if let error = error as? StoreError { return error.code == .corruption }
        return error is LogDatabaseMissing
    }

    /// The node begins with an empty log: all its replicas are made anew, from the others'.
    private func setAside() throws(StoreError) -> MendedLog {
        let kept = keptPath
        let isMoved = try DatabaseCopy.setAside(options.path, at: kept)
        return MendedLog(damage: [], findings: [], original: isMoved ? kept : nil)
    }

    private var keptPath: String {
        var seconds = time(nil)
        while access("\(options.path)-damaged-\(seconds)", F_OK) == 0 { seconds += 1 }
        return "\(options.path)-damaged-\(seconds)"
    }
}

extension LogFinding {
    /// What was written is not there, so that a file must be damaged, cut off or missing. It can be
    /// put right until the database is opened for writing. Whatever else is found is the same
    /// afterwards, and the node decides what it can go on without.
    ///
    /// Without a mark nobody knows what was written: a file may be damaged besides.
    fileprivate var isGone: Bool {
        switch verdict {
        case .amnesia(.endMissing), .amnesia(.termOlder), .amnesia(.voteDiffers),
            .amnesia(.replicaOlder), .amnesia(.markMissing):
            true
        default: false
        }
    }
}

/// Another log took the place of a damaged one.
package struct MendedLog: Sendable {
    /// Empty where nothing of it could be read.
    package let damage: [DatabaseCopy.Damage]
    /// What is missing, and is had from other nodes.
    package let findings: [LogFinding]
    /// Where the log is as it was; nil if there was none.
    package let original: String?
}

/// Records that were promised are lost, or damaged. Nothing was changed.
package struct LogDamage: Error {
    /// Never empty.
    package let findings: [LogFinding]
    /// Which files show why, if any do: what is put right there is not lost.
    package let files: [DatabaseCopy.Damage]
}

/// A table of the log has a damaged block, and what is lost with it was not looked for. Nothing was
/// changed.
package struct LogTableDamage: Error {
    /// Names the table.
    package let error: StoreError
}

/// Records were stored there, and the database is not.
package struct LogDatabaseMissing: Error {
    package let path: String
}
