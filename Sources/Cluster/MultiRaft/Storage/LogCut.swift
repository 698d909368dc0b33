import Encryption
import Glibc
import Homeserver
package import KeyValue
package import MessageLog
package import Partitions
import Platform
package import Primitives
import Projections
package import RaftSnapshots

/// A consistent cut across the logs of all partitions except the key partition, taken at one
/// timestamp. A log that has been truncated begins with its Raft snapshot.
package struct LogCut<View: KeyValueReader>: Sendable {
    /// The timestamp up to which the cut is complete in every partition.
    package private(set) var clock: HybridTimestamp
    /// The partitions that are unavailable. If there are any, the cut continues past `clock`, and is
    /// consistent only up to `clock`.
    package private(set) var stalled: [PartitionID] = []
    private var othersClock: HybridTimestamp?
    private(set) var logs: [PartitionID: MessageLog]
    /// The Raft snapshots, each in the same view as its partition's log.
    private var snapshots: [PartitionID: RaftSnapshotStore]
    /// The index of each partition's last entry in the cut.
    package private(set) var ends: [PartitionID: LogIndex]

    /// - Parameter applied: The applied indexes, which limit the cut because later entries may
    ///   still be replaced.
    fileprivate init(
        _ logs: [PartitionID: MessageLog],
        in view: View,
        at clock: HybridTimestamp,
        applied: [PartitionID: LogIndex]?
    ) throws {
        self.logs = logs
        snapshots = logs.mapValues { _ in RaftSnapshotStore(view) }
        self.clock = clock
        ends = [:]
        for (id, log) in logs {
            let end = try Self.end(of: log, at: clock)
            ends[id] = applied.map { max(min(end, $0[id] ?? .zero), log.base.index) } ?? end
        }
    }

    /// Adds a partition of another cut with the same timestamp.
    fileprivate mutating func add(_ partition: PartitionID, of other: LogCut) {
        logs[partition] = other.logs[partition]
        snapshots[partition] = other.snapshots[partition]
        ends[partition] = other.ends[partition]
    }

    /// Returns the current Raft snapshot of a partition, or nil if it has none. Except in a cut
    /// from `Node.cutLogs()`, the snapshot can be later than the end of the cut.
    package func snapshot(of partition: PartitionID) throws -> RaftSnapshot? {
        try snapshots[partition]?.current(partition)
    }

    /// Returns a verified chunk of a Raft snapshot that `snapshot(of:)` returned.
    package func chunk(_ number: Int, of snapshot: RaftSnapshot) throws -> [UInt8] {
        guard let store = snapshots[snapshot.partition] else {
            preconditionFailure("the Raft snapshot does not belong to this log cut")
        }
        return try store.chunk(number, of: snapshot)
    }

    /// Returns the timestamp of the latest readable Raft snapshot, or zero if there is none. No
    /// earlier time can be restored from the Raft snapshots and the entries after them.
    package func earliestClock() -> HybridTimestamp {
        partitions.compactMap { try? snapshot(of: $0)?.tail.clock }.max() ?? .zero
    }

    /// Returns the last entry that was removed from the start of a partition's log.
    package func base(of partition: PartitionID) -> LogTail { logs[partition]?.base ?? .zero }

    /// Returns whether any entry after the given indexes has been removed by log truncation.
    package func hasTruncated(after others: [PartitionID: LogIndex]) -> Bool {
        logs.contains { $0.value.base.index > others[$0.key] ?? .zero }
    }

    /// The timestamp up to which the cut is complete in the partitions that are not stalled.
    package var latestClock: HybridTimestamp { othersClock ?? clock }

    package var partitions: [PartitionID] { logs.keys.sorted() }

    /// Returns the index and timestamp of a partition's last entry in the cut.
    package func end(of partition: PartitionID) throws -> (index: LogIndex, clock: HybridTimestamp)
    {
        guard let log = logs[partition], let end = ends[partition] else { return (.zero, .zero) }
        return (end, try log.tail(at: end).clock)
    }

    /// Returns the same cut with the timestamp of its newest entry.
    fileprivate func endingNow() throws -> LogCut {
        var cut = self
        cut.clock = try partitions.map { try end(of: $0).clock }.max() ?? .zero
        return cut
    }

    /// Returns the same cut with its timestamp lowered to what is known of the stalled partitions.
    ///
    /// - Parameter closed: The closed timestamp of each stalled partition.
    fileprivate func stalling(_ closed: [PartitionID: HybridTimestamp]) throws -> LogCut {
        var cut = self
        (cut.stalled, cut.othersClock) = (closed.keys.sorted(), clock)
        for (partition, closedAt) in closed {
            // A restart forgets the closed timestamp, but a log is complete up to its last entry.
            cut.clock = min(cut.clock, max(closedAt, try end(of: partition).clock))
        }
        return cut
    }

    /// Returns a partition's last entry in the cut, or nil if the log does not contain it.
    package func last(of partition: PartitionID) throws -> LogEntry? {
        guard let log = logs[partition], let end = ends[partition], end >= log.firstIndex
        else { return nil }
        return try log.record(at: end).entry
    }

    /// Returns the timestamp of an entry, or nil if the entry is truncated, lost or corrupt on this
    /// node. Other nodes may still have it.
    package func knownClock(
        of partition: PartitionID,
        at index: LogIndex
    ) throws -> HybridTimestamp? {
        guard let log = logs[partition], index > .zero, index <= log.lastIndex else { return nil }
        guard index >= log.firstIndex else { return index == log.base.index ? log.base.clock : nil }
        do {
            let entry = try log.record(at: index).entry
            return entry.kind == .lost ? nil : entry.clock
        } catch LogError.corrupt { return nil }
    }

    /// Returns whether the cut contains any entry after the given indexes.
    package func hasEntries(after others: [PartitionID: LogIndex]) -> Bool {
        ends.contains { $0.value > others[$0.key] ?? .zero }
    }

    /// Returns whether the cut extends at least to each of the given indexes.
    package func reaches(_ others: [PartitionID: LogIndex]) -> Bool {
        others.allSatisfy { $0.value <= ends[$0.key] ?? .zero }
    }

    /// Returns whether any entry after the given indexes is lost or unreadable on this node. Other
    /// nodes may still have it.
    package func hasLosses(after others: [PartitionID: LogIndex]) -> Bool {
        ends.contains { partition, end in
            let first = max(others[partition] ?? .zero, base(of: partition).index).next
            guard let log = logs[partition], first <= end else { return false }
            return log.hasLosses(in: first...end)
        }
    }

    /// Returns the cut truncated to the given indexes, which the cut must reach.
    package func ending(
        at ends: [PartitionID: LogIndex],
        clock: HybridTimestamp = .zero
    ) -> LogCut {
        var cut = self
        (cut.ends, cut.clock) = (ends, clock)
        return cut
    }

    /// Returns the cut truncated to an earlier timestamp.
    package func ending(at clock: HybridTimestamp) throws -> LogCut {
        var cut = self
        cut.clock = min(clock, self.clock)
        for (id, log) in logs {
            cut.ends[id] = min(try Self.end(of: log, at: cut.clock), ends[id] ?? .zero)
        }
        return cut
    }

    /// The number of entries in the cut that have not been truncated.
    package var entryCount: UInt64 {
        ends.reduce(0) { $0 + $1.value.raw - min($1.value, base(of: $1.key).index).raw }
    }

    /// Returns the entries after `index` up to the end of the cut, limited to `maxBytes` but at
    /// least one.
    package func entries(
        of partition: PartitionID,
        after index: LogIndex,
        maxBytes: Int
    ) throws -> [LogEntry] {
        guard let log = logs[partition], let end = ends[partition], index < end else { return [] }
        return try log.entries(index.next..<end.next, maxBytes: maxBytes)
    }

    /// Finds the last entry at or before `clock` by binary search. Timestamps never decrease within
    /// a log.
    private static func end(of log: MessageLog, at clock: HybridTimestamp) throws -> LogIndex {
        // This shortcut works even if an earlier entry is corrupt.
        guard log.tail.clock > clock else { return log.lastIndex }
        var (low, high) = (log.firstIndex.previous, log.lastIndex)
        while low < high {
            let middle = low.advanced(by: Int(high.raw - low.raw + 1) / 2)
            if try log.tail(at: middle).clock <= clock {
                low = middle
            } else {
                high = middle.previous
            }
        }
        return low
    }
}

/// An error indicating that this node has not caught up far enough to take a current cut.
package struct CutFailure: Error, CustomStringConvertible {
    package let description: String
    package init(description: String) { self.description = description }
}

extension Node {
    private static var cutTimeoutSeconds: UInt64 { 20 }
    /// The lag of a closed timestamp at which a partition counts as stalled, in milliseconds. It is
    /// longer than an election.
    private static var stallMilliseconds: UInt64 { 10_000 }

    /// Returns a consistent cut that contains every write acknowledged before this call, and whose
    /// Raft snapshots are not later than the cut. It blocks the caller but does not delay other
    /// work.
    package func cutLogs() throws -> LogCut<Store.View> {
        try blocking { [self] in try await readBarrier([.keys] + map.shipped) }
        let deadline = time.monotonic().adding(milliseconds: Self.cutTimeoutSeconds * 1_000)
        while true {
            let cut = try cutAtNewestEntry { time.monotonic() >= deadline }
            if cut.earliestClock() <= cut.clock {
                // The newest entries may use a server key generation from after the first barrier.
                if !isSingleNode { try blocking { [self] in try await readBarrier([.keys]) } }
                return cut
            }
            guard time.monotonic() < deadline else {
                throw CutFailure(description: "this node is installing a Raft snapshot")
            }
            usleep(20_000)
        }
    }

    private func cutAtNewestEntry(isLate: () -> Bool) throws -> LogCut<Store.View> {
        // Every acknowledged write was committed, so it is now applied here. The cut uses the
        // newest entry's timestamp, because this node's clock may be later and would never be
        // closed if the system clock was set back.
        var cut = try cutLogs(at: HybridTimestamp(.max)).endingNow()
        guard !isSingleNode else { return cut }
        // Entries that other leaders log at or before this timestamp may still be in flight. Each
        // partition is read as soon as it is complete, before a Raft snapshot can replace its log.
        var open = map.shipped
        while true {
            let complete = try open.filter { partition in
                let row = try StateReader(shared.spaces[partition], stateStore).applied
                return closedTimestamp(partition) >= cut.clock
                    || row.map { $0.clock > cut.clock && $0.index <= applied(partition) } ?? false
            }
            let part = try cutLogs(complete, at: cut.clock, applied: appliedIndexes)
            for partition in complete { cut.add(partition, of: part) }
            open.removeAll(where: Set(complete).contains)
            guard let late = open.first else { return cut }
            // A node that has just started, or whose last peer was removed, learns only now that it
            // is alone. A single node closes no timestamps.
            if isSingleNode { return try cutLogs() }
            guard !isLate() else {
                throw CutFailure(
                    description:
                        "partition \(late) on this node has not caught up with the other partitions"
                )
            }
            // Heartbeats advance closed timestamps five times per second without a notification, so
            // this loop polls.
            usleep(20_000)
        }
    }

    /// Returns a cut at the lowest closed timestamp of all partitions, typically about a second
    /// ago, or nil if none is known yet. It contacts no other node.
    ///
    /// A reserved partition whose region is unavailable does not hold back the other partitions.
    /// The cut lists it in `stalled`.
    package func cutClosedLogs() throws -> LogCut<Store.View>? {
        guard !isSingleNode else { return try cutLogs() }
        var closed = Dictionary(uniqueKeysWithValues: map.groups.map { ($0, closedTimestamp($0)) })
        let control = (closed[.control] ?? .zero).wallTime
        var stalled: [PartitionID: HybridTimestamp] = [:]
        for partition in topology.isMultiRegion ? map.reserved : [] {
            guard let closedAt = closed[partition],
                closedAt.wallTime.adding(milliseconds: Self.stallMilliseconds) < control
            else { continue }
            stalled[partition] = closed.removeValue(forKey: partition)
        }
        guard let clock = closed.values.min(), clock > .zero else { return nil }
        let cut = try cutLogs(at: clock)
        return stalled.isEmpty ? cut : try cut.stalling(stalled)
    }

    package func logView() -> Store.View { logStore.view() }

    private var appliedIndexes: [PartitionID: LogIndex] {
        Dictionary(uniqueKeysWithValues: map.shipped.map { ($0, applied($0)) })
    }

    private func cutLogs(at clock: HybridTimestamp) throws -> LogCut<Store.View> {
        try cutLogs(map.shipped, at: clock, applied: appliedIndexes)
    }

    func cutLogs(
        _ partitions: [PartitionID],
        at clock: HybridTimestamp,
        applied: [PartitionID: LogIndex]?
    ) throws -> LogCut<Store.View> {
        let view = logStore.view()
        var settings = MessageLogSettings()
        settings.recoveryEntries = 1
        var logs: [PartitionID: MessageLog] = [:]
        for id in partitions {
            logs[id] = try MessageLog.recover(id, from: view, watermark: nil, settings: settings)
                .log
        }
        return try LogCut(logs, in: view, at: clock, applied: applied)
    }

    /// Returns the current last index of the key partition's log.
    package func endOfKeyLog() throws -> LogIndex {
        var settings = MessageLogSettings()
        settings.recoveryEntries = 1
        let view = logStore.view()
        return try MessageLog.recover(.keys, from: view, watermark: nil, settings: settings).log
            .lastIndex
    }

    /// Returns the stored cluster ID and timeline. It also works before the node is serving.
    package func storedTimeline() throws -> Timeline {
        let rows = StateReader(shared.spaces[.control], stateStore)
        if let row = try rows.group { return try ReplicaGroup(decoding: row.group).timeline }
        let log = try MessageLog.recover(.control, from: logStore, watermark: nil).log
        guard let group = try ReplicaGroup(beginning: log) else { throw NodeError.missingTimeline }
        return group.timeline
    }

    /// Returns a number that changes whenever log entries have been replaced by others with the
    /// same indexes and terms: after a restore, or after a loss was accepted.
    ///
    /// - Parameter isServed: If true, the call throws while a partition is out of service, because
    ///   its rows may be stale.
    package func historyID(isServed: Bool = true) throws -> UInt64 {
        let view = isServed ? view() : storedView()
        let control = view.reader(.control)
        var writer = ByteWriter(reserving: 8 * (map.count + 2))
        writer.u64(try control.restorations().last?.historyID ?? 0)
        for partition in [.control] + map.all {
            let rows = view.reader(partition)
            writer.u64(try rows.counter(rows.keys.outboxFloor))
        }
        return Digest(of: writer.bytes).bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}
