package import Encryption
internal import KeyValue
package import Primitives

/// Reads and verifies log entries, their terms and their hash chain values.
extension MessageLog {
    /// Returns the term at an index. Terms are available for `firstIndex - 1 ... lastIndex`.
    package func term(at index: LogIndex) -> LogTerm {
        if index == tail.index { return .term(tail.term) }
        if index == base.index { return .term(base.term) }
        if index < base.index { return .compacted }
        if index > tail.index { return .unavailable }
        if let entry = cache.entry(at: index) { return .term(entry.term) }
        guard let row = try? storedRow(at: index) else { return .corrupt }
        return .term(row.header.term)
    }

    /// Returns the chain value at an index, on which the next append builds.
    package func chain(at index: LogIndex) throws(LogError) -> Digest {
        try tail(at: index).chain
    }

    /// Returns the tail that the log had when `index` was its last index.
    package func tail(at index: LogIndex) throws(LogError) -> LogTail {
        if index == tail.index { return tail }
        if index == base.index { return base }
        try check(index)
        if let entry = cache.entry(at: index), let chain = cache.chain(at: index) {
            return LogTail(index: index, term: entry.term, clock: entry.clock, chain: chain)
        }
        let row = try storedRow(at: index)
        return LogTail(
            index: index,
            term: row.header.term,
            clock: row.header.clock,
            chain: row.chain
        )
    }

    /// Returns an entry whose body has been verified against its header. The preceding hash chain
    /// is not verified.
    package func record(at index: LogIndex) throws(LogError) -> LogRecord {
        try check(index)
        if let entry = cache.entry(at: index), let chain = cache.chain(at: index) {
            return LogRecord(
                header: RecordHeader(entry, in: partition),
                chain: chain,
                body: entry.body
            )
        }
        return try complete(try storedRow(at: index))
    }

    /// Returns as many entries of `range` as fit into `maxBytes`, measured by `byteSize`, but at
    /// least one.
    ///
    /// Every body read from the store is verified against its header.
    package func entries(
        _ range: Range<LogIndex>,
        maxBytes: Int
    ) throws(LogError) -> [LogEntry] {
        guard !range.isEmpty else { return [] }
        try check(range.lowerBound)
        try check(range.upperBound.previous)
        var found: [LogEntry] = []
        var bytes = 0
        var index = range.lowerBound
        if !cache.holds(index) {
            let end = min(range.upperBound, cache.first ?? range.upperBound)
            found = try storedEntries(index..<end, maxBytes: maxBytes)
            bytes = found.reduce(0) { $0 + $1.byteSize }
            guard found.count == Int(end.raw - index.raw) else { return found }
            index = end
        }
        while index < range.upperBound {
            guard let entry = cache.entry(at: index) else {
                preconditionFailure("an entry at the end of the log is missing from the cache")
            }
            bytes += entry.byteSize
            if bytes > maxBytes, !found.isEmpty { break }
            found.append(entry)
            index = index.next
        }
        return found
    }

    package func isCached(_ index: LogIndex) -> Bool { cache.holds(index) }

    /// A copy with which another thread can read the durable entries. If the copy shared the cache,
    /// the next append would have to copy the cache.
    package var withoutCache: MessageLog {
        var log = self
        log.cache.removeAll()
        return log
    }

    // MARK: the store

    func check(_ index: LogIndex) throws(LogError) {
        guard index >= firstIndex else { throw .compacted(first: firstIndex) }
        guard index <= lastIndex else { throw .beyondEnd(last: lastIndex) }
    }

    func corruptionError(_ index: LogIndex, _ reason: String) -> LogError {
        .corrupt(partition, index, reason)
    }

    /// Returns the decoded row at an index, after checking that its header matches its position.
    func storedRow(at index: LogIndex) throws(LogError) -> StoredRow {
        let bytes: [UInt8]?
        do throws(StoreError) {
            bytes = try store.get(LogKeys.record(partition, index), in: LogFamilies.records)
        } catch {
            guard error.code == .corruption else { throw .store(error) }
            throw corruptionError(index, "its storage block is corrupt")
        }
        guard let bytes else { throw corruptionError(index, "the entry is missing") }
        return try row(decoding: bytes, at: index)
    }

    func row(decoding bytes: [UInt8], at index: LogIndex) throws(LogError) -> StoredRow {
        let row: StoredRow
        do throws(DecodeError) { row = try StoredRow(decoding: bytes) } catch {
            // The header cannot be decoded, so only the hash chain can show that it is intact.
            guard !isChained(bytes, at: index) else { throw .unsupported(partition, index, error) }
            throw corruptionError(index, error.description)
        }
        guard row.header.index == index, row.header.partition == partition else {
            throw corruptionError(index, "its header does not match its position in the log")
        }
        return row
    }

    /// Returns whether the chain value of a row follows from its header and the preceding row. It
    /// decodes neither header, because all record versions have the same size.
    private func isChained(_ row: [UInt8], at index: LogIndex) -> Bool {
        func chain(of row: [UInt8]?) -> Digest? {
            guard let row, row.count >= StoredRow.fixedCount else { return nil }
            return Digest(row[RecordHeader.count..<StoredRow.fixedCount])
        }
        let key = LogKeys.record(partition, index.previous)
        let previous =
            index == firstIndex
            ? base.chain : chain(of: try? store.get(key, in: LogFamilies.records))
        guard let previous, let stored = chain(of: row) else { return false }
        return previous.chained(with: row[..<RecordHeader.count]) == stored
    }

    /// Returns the record in a row, after verifying its body.
    func complete(_ row: StoredRow) throws(LogError) -> LogRecord {
        if !row.header.matches(row.body) {
            throw corruptionError(row.header.index, "its body does not match its digest")
        }
        return LogRecord(header: row.header, chain: row.chain, body: Array(row.body))
    }

    private func storedEntries(
        _ range: Range<LogIndex>,
        maxBytes: Int
    ) throws(LogError) -> [LogEntry] {
        var rows: [(index: LogIndex, bytes: [UInt8])] = []
        var bytes = 0
        var due = range.lowerBound
        do throws(LogError) {
            try scanRows(range) { index, value in
                guard index == due else { return false }
                bytes += max(0, value.count - StoredRow.fixedCount) + LogEntry.overheadBytes
                rows.append((index, Array(value)))
                due = due.next
                return bytes <= maxBytes
            }
        } catch {
            guard case .store(let cause) = error, cause.code == .corruption else { throw error }
            return try entriesByKey(range, maxBytes: maxBytes)
        }
        if rows.isEmpty || (due < range.upperBound && bytes <= maxBytes) {
            throw corruptionError(due, "the entry is missing")
        }
        var found: [LogEntry] = []
        var total = 0
        for row in rows {
            let entry = try complete(try self.row(decoding: row.bytes, at: row.index)).entry
            total += entry.byteSize
            if total > maxBytes, !found.isEmpty { break }
            found.append(entry)
        }
        return found
    }

    /// Reads entries by individual key. A scan stops at a corrupt block even if all rows in that
    /// block have been repaired.
    private func entriesByKey(
        _ range: Range<LogIndex>,
        maxBytes: Int
    ) throws(LogError) -> [LogEntry] {
        var found: [LogEntry] = []
        var bytes = 0
        var index = range.lowerBound
        while index < range.upperBound {
            let entry = try complete(try storedRow(at: index)).entry
            bytes += entry.byteSize
            if bytes > maxBytes, !found.isEmpty { break }
            found.append(entry)
            index = index.next
        }
        return found
    }

    /// Visits the rows of the `records` family in `range`, in ascending or descending order.
    func scanRows(
        _ range: Range<LogIndex>,
        reverse: Bool = false,
        _ body: (LogIndex, UnsafeRawBufferPointer) -> Bool
    ) throws(LogError) {
        do throws(StoreError) {
            try store.scan(
                from: LogKeys.record(partition, range.lowerBound),
                to: LogKeys.record(partition, range.upperBound),
                in: LogFamilies.records,
                reverse: reverse
            ) { key, value in
                guard let index = LogKeys.index(of: key) else { return true }
                return body(index, value)
            }
        } catch {
            throw .store(error)
        }
    }
}
