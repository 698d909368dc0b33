package import KeyValue
package import Primitives

/// The result of reading one partition's whole log: the intact entries, and the ranges that
/// accepting the loss would discard.
package struct LogExamination: Sendable {
    package let partition: PartitionID
    package let checkResult: LogCheckResult
    /// The number of intact entries.
    package let intact: Int
    /// The unreadable ranges, in the order in which their loss is accepted. A lost end comes first,
    /// so that none of its indexes is reused for the entry that records another loss.
    package let losses: [LostRange]

    package var isClean: Bool { checkResult == .clean && losses.isEmpty }
}

/// A range of consecutive log indexes without a readable entry.
package struct LostRange: Equatable, Sendable {
    package let first: LogIndex
    package let last: LogIndex
    package let reason: String
    /// The size of the corrupt rows that are still stored in the range. Missing rows count as zero.
    package let storedBytes: Int
    /// The timestamps of the readable entries that precede (`after`) and follow (`before`) the
    /// range, if any.
    package let after: HybridTimestamp?
    package let before: HybridTimestamp?

    package var indexes: ClosedRange<LogIndex> { first...last }
}

extension RecoveredLog {
    /// Reads and verifies every entry.
    ///
    /// - Parameter watermark: As for `MessageLog.recover`.
    /// - Parameter applied: As for `MessageLog.recover`.
    /// - Parameter corruptEntriesMax: The number of corrupt entries after which to stop.
    /// - Parameter progress: Called with the current index every 1,000 entries.
    package func examine(
        watermark: WatermarkEntry?,
        applied: LogIndex,
        corruptEntriesMax: Int = 100_000,
        progress: (LogIndex) -> Void = { _ in }
    ) throws(LogError) -> LogExamination {
        let end = try lostEnd(watermark: watermark, applied: applied)
        let lastIntact = end?.first.previous ?? log.lastIndex
        var report = VerifyReport()
        if !log.isEmpty, log.firstIndex <= lastIntact {
            report = try log.verify(
                log.firstIndex...lastIntact,
                corruptEntriesMax: corruptEntriesMax
            ) {
                progress($0)
                return true
            }
        }
        var losses: [LostRange] = []
        if let end { losses.append(end) }
        for corruptEntry in report.corruptEntries.grouped {
            losses.append(
                try lostRange(corruptEntry.first...corruptEntry.last, corruptEntry.reason)
            )
        }
        var checkResult = self.checkResult
        switch checkResult {
        case .durabilityViolation: break
        // Recovery at startup checks only the end of the log.
        case .clean, .corruptEntries:
            checkResult =
                report.corruptEntries.isEmpty
                ? .clean : .corruptEntries(report.corruptEntries.map(\.index))
        }
        return LogExamination(
            partition: log.partition,
            checkResult: checkResult,
            intact: report.intact,
            losses: losses
        )
    }

    /// Returns the missing or corrupt range that extends to the last index ever acknowledged, if
    /// there is one.
    private func lostEnd(
        watermark: WatermarkEntry?,
        applied: LogIndex
    ) throws(LogError) -> LostRange? {
        guard case .durabilityViolation(let violation) = checkResult else { return nil }
        var first = log.lastIndex.next
        switch violation {
        case .endDiffers(let index): first = index
        case .endCorrupt where !log.isEmpty:
            if try log.verify(log.lastIndex...log.lastIndex).firstCorrupt != nil {
                first = log.lastIndex
            }
        default: break
        }
        let stored = max(log.lastIndex, try log.lastRowIndex())
        let last = max(stored, watermark?.lastIndex ?? .zero, applied, log.committed)
        guard first <= last else { return nil }
        return try lostRange(first...last, violation.description)
    }

    private func lostRange(
        _ indexes: ClosedRange<LogIndex>,
        _ reason: String
    ) throws(LogError) -> LostRange {
        let last = indexes.upperBound
        return LostRange(
            first: indexes.lowerBound,
            last: last,
            reason: reason,
            storedBytes: try log.storedBytes(indexes),
            after: (try? log.tail(at: indexes.lowerBound.previous))?.clock,
            before: last < log.lastIndex ? (try? log.tail(at: last.next))?.clock : nil
        )
    }
}

extension MessageLog {
    /// The maximum size of one batch of placeholder rows for lost entries.
    private static var lossBatchBytes: Int { 1 << 20 }

    /// Accepts the losses in `found`, one range at a time, with `acceptLoss`. If acknowledged state
    /// was lost but no range is known, only the loss notice is written.
    ///
    /// - Parameter acknowledged: The watermark entry of this partition.
    /// - Parameter identity: As for `acceptLoss`.
    /// - Parameter write: Makes a batch durable before it returns.
    package mutating func acceptLosses(
        _ found: LogExamination,
        acknowledged: WatermarkEntry?,
        identity: LogIdentity?,
        now: WallTime,
        write: (WriteBatch) throws -> Void
    ) throws {
        var clock = HybridClock(last: tail.clock)
        let lostRanges: [LostRange?] =
            found.losses.isEmpty ? [nil] : found.losses.map { Optional($0) }
        for lostRange in lostRanges {
            var term = max(hardState.term, tail.term)
            var hard: LogHardState?
            var reason = lostRange?.reason ?? ""
            if case .durabilityViolation(let violation) = found.checkResult {
                hard = acknowledged?.hardState
                // The lost state may include a vote in the watermark's term.
                term = max(term, (acknowledged?.hardState.term ?? .zero).next)
                if lostRange == nil { reason = violation.description }
            }
            var batch = WriteBatch()
            try acceptLoss(
                of: lostRange?.indexes,
                acknowledged: hard,
                term: term,
                clock: clock.next(now: now),
                reason: reason,
                identity: identity,
                into: &batch,
                batchBytesMax: Self.lossBatchBytes,
                writeBatch: write
            )
            try write(batch)
            markDurable(tail)
        }
    }

    /// Returns the highest index that has a stored row, whether or not the row is readable.
    func lastRowIndex() throws(LogError) -> LogIndex {
        var found = base.index
        try scanRows(base.index.next..<LogIndex(UInt64.max), reverse: true) { index, _ in
            found = index
            return false
        }
        return found
    }

    func storedBytes(_ range: ClosedRange<LogIndex>) throws(LogError) -> Int {
        var bytes = 0
        let lower = LogKeys.record(partition, range.lowerBound)
        let upper = LogKeys.record(partition, range.upperBound.next)
        do throws(StoreError) {
            try store.scan(from: lower, to: upper, in: LogFamilies.records, reverse: false) {
                _,
                value in
                bytes += value.count
                return true
            }
        } catch {
            throw .store(error)
        }
        return bytes
    }
}

extension [VerifyReport.CorruptEntry] {
    /// The ranges of adjacent entries, each with the reason of its first entry.
    fileprivate var grouped: [(first: LogIndex, last: LogIndex, reason: String)] {
        var groups: [(first: LogIndex, last: LogIndex, reason: String)] = []
        for corruptEntry in self {
            if let last = groups.last, last.last.next == corruptEntry.index {
                groups[groups.count - 1].last = corruptEntry.index
            } else {
                groups.append((corruptEntry.index, corruptEntry.index, corruptEntry.reason))
            }
        }
        return groups
    }
}
