internal import Encryption
package import KeyValue
package import Primitives

/// A log as it was found at startup, with the result of checking it.
package struct RecoveredLog: Sendable {
    package var log: MessageLog
    package let checkResult: LogCheckResult
}

extension MessageLog {
    /// Opens one partition's log, finds its end and compares it with the watermark. It verifies the
    /// most recent entries, including all that follow the watermark.
    ///
    /// - Parameter watermark: The watermark entry of this partition, or nil if there is no
    ///   watermark.
    /// - Parameter applied: The applied index of the state store, which the log must have reached.
    /// - Throws: Only `LogError.store` and `LogError.unsupported`. Corruption is reported in the check result.
    package static func recover(
        _ partition: PartitionID,
        from store: any KeyValueReader,
        watermark: WatermarkEntry?,
        applied: LogIndex = .zero,
        settings: MessageLogSettings = MessageLogSettings()
    ) throws(LogError) -> RecoveredLog {
        var corruption: String?
        let meta = try MetaRows(partition, store, &corruption)
        var log = MessageLog(
            partition: partition,
            store: store,
            settings: settings,
            base: meta.base,
            tail: meta.base,
            hardState: meta.hardState,
            losses: meta.losses
        )
        log.storedCorruptRanges = meta.corrupt
        try log.findEnd(&corruption)
        #if PLANTED_BUGS
        if PlantedBug.corruptionTruncated.isActive {
            log.committed = min(log.committed, log.lastIndex)
            return RecoveredLog(log: log, checkResult: .clean)
        }
        #endif
        let violation =
            corruption.map { DurabilityViolation.endCorrupt($0) } ?? log.durabilityViolation(
                against: watermark
            )
            ?? log.durabilityViolation(applied: applied) ?? log.selfContradiction
        if let violation {
            return RecoveredLog(log: log, checkResult: .durabilityViolation(violation))
        }
        let corrupt = try log.knownCorruptIndexes(watermark: watermark)
        // The last entry is the only one whose chain value no later entry confirms.
        if let last = corrupt.last, last == log.lastIndex {
            let end = DurabilityViolation.endCorrupt("log entry \(last) failed verification")
            return RecoveredLog(log: log, checkResult: .durabilityViolation(end))
        }
        log.corruptIndexes = corrupt
        return RecoveredLog(
            log: log,
            checkResult: corrupt.isEmpty ? .clean : .corruptEntries(corrupt)
        )
    }

    /// Returns every partition that has rows in the store, in order.
    package static func partitions(in store: any KeyValueReader) throws(LogError) -> [PartitionID] {
        var found: [PartitionID] = []
        for family in [LogFamilies.meta, LogFamilies.records] {
            var lower: [UInt8] = [0, 0]
            while let partition = try first(in: family, from: lower, of: store) {
                if !found.contains(partition) { found.append(partition) }
                guard partition.raw < UInt16.max else { break }
                lower = Array(LogKeys.record(PartitionID(partition.raw + 1), .zero).prefix(2))
            }
        }
        return found.sorted()
    }

    private static func first(
        in family: ColumnFamily,
        from lower: [UInt8],
        of store: any KeyValueReader
    ) throws(LogError) -> PartitionID? {
        var found: PartitionID?
        do throws(StoreError) {
            try store.scan(from: lower, to: [], in: family, reverse: false) { key, _ in
                guard key.count >= 2 else { return true }
                found = PartitionID(UInt16(key[0]) << 8 | UInt16(key[1]))
                return false
            }
        } catch {
            throw .store(error)
        }
        return found
    }

    /// Searches backwards for the last row that can be decoded and whose body matches its header.
    /// Any row that it skips is reported in `corruption`.
    private mutating func findEnd(_ corruption: inout String?) throws(LogError) {
        var candidates: [(LogIndex, [UInt8])] = []
        let all = base.index.next..<LogIndex(UInt64.max)
        try scanRows(all, reverse: true) { index, value in
            candidates.append((index, Array(value)))
            return candidates.count < 2
        }
        while let (index, bytes) = candidates.first {
            do throws(LogError) {
                let record = try complete(try row(decoding: bytes, at: index))
                if let loss = losses.last, record.header.kind == .lost, loss.last < index {
                    throw corruptionError(
                        index,
                        "the entry is marked as lost, but the loss was never accepted"
                    )
                }
                tail = record.tail
                durableIndex = index
                return
            } catch {
                guard case .corrupt(_, _, let reason) = error else { throw error }
                corruption = corruption ?? "log entry \(index): \(reason)"
            }
            candidates.removeAll()
            try scanRows(base.index.next..<index, reverse: true) { index, value in
                candidates.append((index, Array(value)))
                return false
            }
        }
        tail = base
        durableIndex = base.index
    }

    /// Returns the corrupt entries near the end of the log, and those in the stored ranges that are
    /// still corrupt.
    private func knownCorruptIndexes(watermark: WatermarkEntry?) throws(LogError) -> [LogIndex] {
        Set(try corruptIndexesNearEnd(watermark: watermark) + verifyStoredCorruptRanges()).sorted()
    }

    private func corruptIndexesNearEnd(watermark: WatermarkEntry?) throws(LogError) -> [LogIndex] {
        guard !isEmpty else { return [] }
        let span = UInt64(max(1, settings.recoveryEntries))
        let recent = LogIndex(lastIndex.raw > span ? lastIndex.raw - span + 1 : 1)
        let from = max(firstIndex, min(recent, watermark?.lastIndex ?? recent))
        let report = try verify(from...lastIndex, corruptEntriesMax: 100)
        return report.corruptEntries.map(\.index)
    }
}

/// The decoded `meta` rows of one partition. An unreadable row is reported as corruption and
/// replaced by its default.
private struct MetaRows {
    var hardState = HardStateRow()
    var base = LogTail.zero
    var losses: [AcceptedLoss] = []
    var corrupt: [ClosedRange<LogIndex>] = []

    init(
        _ partition: PartitionID,
        _ store: some KeyValueReader,
        _ corruption: inout String?
    ) throws(LogError) {
        let prefix = Array(LogKeys.record(partition, .zero).prefix(2))
        let rows: [(key: [UInt8], value: [UInt8])]
        do throws(StoreError) {
            rows = try store.rows(
                from: prefix,
                to: KeyOrder.end(ofPrefix: prefix),
                in: LogFamilies.meta
            )
        } catch {
            throw .store(error)
        }
        for (key, value) in rows {
            do throws(DecodeError) {
                try read(key, value)
            } catch {
                // The version is read only after the row's checksum has been verified.
                if case .unknownVersion = error { throw .unsupported(partition, .zero, error) }
                corruption = corruption ?? "cannot read the log metadata: \(error)"
            }
        }
    }

    private mutating func read(_ key: [UInt8], _ value: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(key[2...])
        let rawTag = try reader.u8()
        switch MetaTag(rawValue: rawTag) {
        case .hardState: hardState = try HardStateRow(decoding: value)
        case .base: base = try LogTail(row: value)
        case .loss:
            losses.append(try AcceptedLoss(first: LogIndex(try reader.u64()), row: value))
        case .corruptRanges:
            let first = LogIndex(try reader.u64())
            var row = try checkedReader(value)
            let last = LogIndex(try row.u64())
            try row.expectEnd()
            guard first <= last else {
                throw .invalid("a range of lost entries ends before it starts")
            }
            corrupt.append(first...last)
        case nil: throw .unknownKind(UInt64(rawTag))
        }
    }
}
