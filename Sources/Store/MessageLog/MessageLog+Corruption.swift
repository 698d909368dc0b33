package import KeyValue
package import Primitives

/// The tracking of corrupt entries before the end of a log, until they are repaired.
extension MessageLog {
    /// Stores the indexes of corrupt entries so that they survive a restart, which checks only the
    /// end of the log.
    package mutating func storeCorruptIndexes(_ found: [LogIndex], into batch: inout WriteBatch) {
        removeCorruptIndexes(into: &batch) { _ in true }
        corruptIndexes = found
        for index in found {
            if let last = storedCorruptRanges.last, last.upperBound.next == index {
                storedCorruptRanges[storedCorruptRanges.count - 1] = last.lowerBound...index
            } else {
                storedCorruptRanges.append(index...index)
            }
        }
        for storedRange in storedCorruptRanges {
            let row = checksummedRow { $0.u64(storedRange.upperBound.raw) }
            let key = LogKeys.meta(partition, .corruptRanges, storedRange.lowerBound)
            batch.put(key, row, in: LogFamilies.meta)
        }
    }

    /// Returns the entries in the stored ranges that are still corrupt.
    package func verifyStoredCorruptRanges() throws(LogError) -> [LogIndex] {
        var found: [LogIndex] = []
        for storedRange in storedCorruptRanges {
            found += try verify(storedRange, corruptEntriesMax: .max).corruptEntries.map(\.index)
        }
        return found
    }

    /// Returns whether the range contains an accepted loss or an entry that is known to be corrupt.
    package func hasLosses(in range: ClosedRange<LogIndex>) -> Bool {
        losses.contains { $0.first <= range.upperBound && $0.last >= range.lowerBound }
            || corruptIndexes.contains(where: range.contains)
    }

    /// Returns the indexes of the corrupt entries in a range, in order.
    package func findCorruptEntries(in range: ClosedRange<LogIndex>) throws(LogError) -> [LogIndex]
    {
        do throws(LogError) {
            return try verify(range, corruptEntriesMax: .max).corruptEntries.map(\.index)
        } catch {
            guard case .store(let cause) = error, cause.code == .corruption else { throw error }
            // A scan cannot pass a corrupt block, but the neighbouring entries can be read
            // individually.
            var found: [LogIndex] = []
            var index = range.lowerBound
            while index <= range.upperBound {
                if isUnreadable(index) { found.append(index) }
                index = index.next
            }
            return found
        }
    }

    /// Records corruption that a reader has reported. Each entry is checked again, because it may
    /// have been repaired or truncated since.
    package mutating func noteCorruption(_ found: [LogIndex]) throws(LogError) {
        for index in found where firstIndex <= index && index < lastIndex {
            guard !corruptIndexes.contains(index),
                try findCorruptEntries(in: index...index) == [index]
            else {
                continue
            }
            corruptIndexes.append(index)
        }
        corruptIndexes.sort()
    }

    /// Forgets the corrupt entries that were repaired, truncated, trimmed or accepted as lost.
    mutating func removeCorruptIndexes(
        into batch: inout WriteBatch,
        where isGone: (LogIndex) -> Bool
    ) {
        corruptIndexes.removeAll(where: isGone)
        // The stored ranges stay until all entries are resolved. A restart determines which are
        // still corrupt.
        guard corruptIndexes.isEmpty else { return }
        for storedRange in storedCorruptRanges {
            batch.delete(
                LogKeys.meta(partition, .corruptRanges, storedRange.lowerBound),
                in: LogFamilies.meta
            )
        }
        storedCorruptRanges = []
    }

    /// Returns the run of consecutive corrupt entries that begins at `first`, including those not
    /// yet known.
    package func corruptRange(from first: LogIndex) -> ClosedRange<LogIndex> {
        var last = first
        // Advance through the known indexes in step, because there may be as many as a table file
        // holds.
        var known = corruptIndexes.firstIndex { $0 > first } ?? corruptIndexes.endIndex
        while last < lastIndex {
            let isKnown = known < corruptIndexes.endIndex && corruptIndexes[known] == last.next
            guard isKnown || isUnreadable(last.next) else { break }
            if isKnown { known += 1 }
            last = last.next
        }
        return first...last
    }

    private func isUnreadable(_ index: LogIndex) -> Bool {
        do throws(LogError) { _ = try record(at: index) } catch { return error.isCorruption }
        return false
    }

    /// Returns an entry or, if it is corrupt, a blank entry with the term and timestamp of its
    /// predecessor.
    package func recordOrBlank(
        at index: LogIndex,
        behind previous: LogEntry?
    ) throws(LogError) -> LogEntry {
        do throws(LogError) { return try record(at: index).entry } catch {
            guard error.isCorruption else { throw error }
            return LogEntry(
                term: previous?.term ?? Term(1),
                index: index,
                kind: .lost,
                clock: previous?.clock ?? .zero,
                body: []
            )
        }
    }
}
