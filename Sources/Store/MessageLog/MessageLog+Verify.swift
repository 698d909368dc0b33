internal import Encryption
internal import KeyValue
package import Primitives

/// The result of verifying a range of a log.
package struct VerifyReport: Equatable, Sendable {
    /// The number of entries that were read and are intact.
    package var intact = 0
    /// The number of intact entries that are blank.
    package var blank = 0
    /// The corrupt or missing entries in order, up to the call's `corruptEntriesMax`.
    package var corruptEntries: [CorruptEntry] = []
    /// Whether `progress` returned false or the limit on corrupt entries was reached.
    package var stoppedEarly = false

    /// An entry that failed verification, and the reason.
    package struct CorruptEntry: Equatable, Sendable {
        package let index: LogIndex
        package let reason: String

        package init(index: LogIndex, reason: String) {
            self.index = index
            self.reason = reason
        }
    }

    package var firstCorrupt: CorruptEntry? { corruptEntries.first }
}

extension MessageLog {
    /// Verifies the hash chain and every body in `range`, which defaults to the whole log.
    ///
    /// - Parameter corruptEntriesMax: The number of corrupt entries after which to stop. With 1,
    ///   only the first is reported.
    /// - Parameter progress: Called with the current index every 1,000 entries. It returns false to
    ///   stop.
    /// - Throws: Only `LogError.store` and `LogError.unsupported`. Corruption is listed in the report.
    package func verify(
        _ range: ClosedRange<LogIndex>? = nil,
        corruptEntriesMax: Int = 1,
        progress: (LogIndex) -> Bool = { _ in true }
    ) throws(LogError) -> VerifyReport {
        var report = VerifyReport()
        guard !isEmpty else { return report }
        let lower = max(range?.lowerBound ?? firstIndex, firstIndex)
        let upper = min(range?.upperBound ?? lastIndex, lastIndex)
        guard lower <= upper else { return report }
        var previous = try? tail(at: lower.previous).chain
        var index = lower
        while index <= upper {
            let end = min(upper.next, index.advanced(by: 1_000))
            for (at, bytes) in try rows(in: index..<end) {
                do throws(LogError) {
                    previous = try verified(at, bytes, after: previous, &report)
                } catch {
                    guard case .corrupt(_, _, let reason) = error else { throw error }
                    report.corruptEntries.append(
                        VerifyReport.CorruptEntry(index: at, reason: reason)
                    )
                    previous = nil
                }
                if report.corruptEntries.count >= corruptEntriesMax {
                    report.stoppedEarly = at < upper
                    return report
                }
            }
            index = end
            if index <= upper, !progress(index) {
                report.stoppedEarly = true
                return report
            }
        }
        return report
    }

    /// Returns every index of the range with its row, or with nil if the row is missing.
    private func rows(
        in range: Range<LogIndex>
    ) throws(LogError) -> [(LogIndex, [UInt8]?)] {
        var rows: [(LogIndex, [UInt8]?)] = []
        var due = range.lowerBound
        try scanRows(range) { index, value in
            while due < index {
                rows.append((due, nil))
                due = due.next
            }
            rows.append((index, Array(value)))
            due = index.next
            return true
        }
        while due < range.upperBound {
            rows.append((due, nil))
            due = due.next
        }
        return rows
    }

    /// Verifies one entry and returns its chain value.
    ///
    /// `previous` is nil after a corrupt entry. The stored chain value is then trusted, because the
    /// fault is in the predecessor.
    private func verified(
        _ index: LogIndex,
        _ bytes: [UInt8]?,
        after previous: Digest?,
        _ report: inout VerifyReport
    ) throws(LogError) -> Digest {
        guard let bytes else { throw corruptionError(index, "the entry is missing") }
        let row = try row(decoding: bytes, at: index)
        let loss = losses.last { $0.first <= index && index <= $0.last.next }
        if let loss, index == loss.last.next, let anchor = loss.anchor {
            guard Digest(of: bytes[..<(RecordHeader.count + Digest.count)]) == anchor else {
                throw corruptionError(
                    index,
                    "it differs from the entry that followed the accepted loss"
                )
            }
        } else if let previous, previous.chained(with: row.headerBytes[...]) != row.chain {
            throw corruptionError(index, "the hash chain is broken")
        }
        if row.header.kind == .lost, loss.map({ index <= $0.last }) != true {
            throw corruptionError(
                index,
                "the entry is marked as lost, but the loss was never accepted"
            )
        }
        let record = try complete(row)
        report.intact += 1
        if record.entry.isBlank { report.blank += 1 }
        return row.chain
    }
}
