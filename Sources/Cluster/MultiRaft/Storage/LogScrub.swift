import KeyValue
import MessageLog
import Partitions
package import Primitives
import Projections
import RaftSnapshots

/// A cursor for the background scrub, which repeatedly reads a node's logs and Raft snapshots in
/// small steps. The scrub finds corruption in rarely read data while intact copies still exist.
package struct LogScrub: Sendable {
    /// The place at which the scrub continues. Each partition's snapshot is read before its log.
    package struct Position: Sendable, Equatable {
        package var partition: PartitionID
        /// The next chunk of the Raft snapshot.
        package var chunk: Int
        /// The next log entry.
        package var entry: LogIndex

        package init(partition: PartitionID, chunk: Int = 0, entry: LogIndex = .zero) {
            self.partition = partition
            self.chunk = chunk
            self.entry = entry
        }
    }

    /// The number of steps into which the data is divided, which is a day at one step per second.
    static let stepsPerRound = 86_400

    /// The position, or nil at the start of a round.
    package fileprivate(set) var position: Position?
    /// The size of a step, derived from the amount of data when the round began or was resumed.
    fileprivate var step: (entries: Int, chunks: Int)?
    /// The last entry to check in this partition. Without it, a busy log would never be finished.
    fileprivate var end: LogIndex?

    package init(resumingAt position: Position? = nil) { self.position = position }
}

extension Node {
    /// Checks the next chunks or entries. Corrupt entries are requested from other nodes, and a
    /// corrupt Raft snapshot is replaced by a new one.
    ///
    /// - Parameter entryCount: The minimum size of a step. Steps grow with the amount of data.
    /// - Returns: The findings for the corrupt entries.
    package func scrub(_ scrub: inout LogScrub, entryCount: Int) throws -> [LogFinding] {
        let all = map.groups
        let view = logStore.view()
        let step = scrub.step ?? scrubStep(in: view)
        scrub.step = step
        var position = scrub.position ?? LogScrub.Position(partition: all[0])
        let partition = position.partition
        // An error must not stop the scrub of the other partitions.
        let following = all.drop { $0 != partition }.dropFirst().first
        let knownEnd = scrub.end
        scrub.position = following.map { LogScrub.Position(partition: $0) }
        scrub.end = nil
        defer { if scrub.position == nil { scrub.step = nil } }
        guard all.contains(partition), isServed(partition) else { return [] }
        let log = try storedLog(partition, in: view)
        if position.entry == .zero, partition != .keys,
            let next = try scrubSnapshot(
                of: log,
                in: view,
                from: position.chunk,
                count: step.chunks
            )
        {
            position.chunk = next
            scrub.position = position
            return []
        }
        let first = max(position.entry, log.firstIndex)
        // The last entry has no successor to verify it, so startup checks that entry.
        guard !log.isEmpty else { return [] }
        let end = min(knownEnd ?? applied(partition), log.lastIndex.previous)
        guard first <= end else { return [] }
        let last = min(end, first.advanced(by: max(entryCount, step.entries)).previous)
        let found = try log.findCorruptEntries(in: first...last)
        position.entry = last.next
        scrub.position = position
        scrub.end = end
        guard !found.isEmpty else { return [] }
        scheduler.inbox.put(.input(.corrupt(partition, found)))
        return [LogFinding(partition: partition, result: .corruptEntries(found))]
    }

    private func scrubStep(in view: Store.View) -> (entries: Int, chunks: Int) {
        var (entries, chunks) = (0, 0)
        // The step that reaches an unreadable partition reports it.
        for partition in map.groups {
            if let log = try? storedLog(partition, in: view) {
                entries += Int(log.lastIndex.raw - log.base.index.raw)
            }
            chunks += (try? RaftSnapshotStore(view).current(partition))?.chunks.count ?? 0
        }
        // The logs and the snapshots each have half of the round.
        return (2 * entries / LogScrub.stepsPerRound + 1, 2 * chunks / LogScrub.stepsPerRound + 1)
    }

    /// Verifies chunks of a log's Raft snapshot. Returns the next chunk, or nil if none remains.
    private func scrubSnapshot(
        of log: MessageLog,
        in view: Store.View,
        from first: Int,
        count: Int
    ) throws(StoreError) -> Int? {
        let store = RaftSnapshotStore(view)
        var index: LogIndex?
        do throws(StoreError) {
            let current = try store.current(log.partition)
            guard current?.index ?? .zero >= log.base.index else {
                throw StoreError(.corruption, "the Raft snapshot that precedes the log is missing")
            }
            guard let snapshot = current else { return nil }
            index = snapshot.index
            for number in snapshot.chunks.indices.dropFirst(first).prefix(count) {
                _ = try store.chunk(number, of: snapshot)
            }
            return first + count < snapshot.chunks.count ? first + count : nil
        } catch {
            guard error.code == .corruption else { throw error }
            reportCorruptSnapshot(of: log.partition, at: index, error)
            return nil
        }
    }
}
