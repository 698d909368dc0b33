import Encryption
import Glibc
import Homeserver
package import KeyValue
import Keyspace
package import MessageLog
package import Partitions
package import Primitives
import Projections
import Platform

/// All logs but the key partition's, cut at one clock: one consistent state (architecture 2.7).
package struct LogCut<View: KeyValueReader>: Sendable {
    package private(set) var clock: HybridTimestamp
    let logs: [PartitionID: MessageLog]
    private(set) var ends: [PartitionID: LogIndex]

    /// - Parameter applied: What lies behind may still be replaced.
    fileprivate init(
        _ logs: [PartitionID: MessageLog],
        at clock: HybridTimestamp,
        applied: [PartitionID: LogIndex]?
    ) throws {
        self.logs = logs
        self.clock = clock
        ends = [:]
        for (id, log) in logs {
            let end = try Self.end(of: log, at: clock)
            ends[id] = applied.map { min(end, $0[id] ?? .zero) } ?? end
        }
    }

    package var partitions: [PartitionID] { logs.keys.sorted() }

    /// The last record of a partition, and when it was recorded.
    package func end(of partition: PartitionID) throws -> (index: LogIndex, clock: HybridTimestamp)
    {
        guard let log = logs[partition], let end = ends[partition] else { return (.zero, .zero) }
        return (end, try log.tail(at: end).clock)
    }

    /// The same, named by the clock of its last record.
    fileprivate func endingNow() throws -> LogCut {
        var cut = self
        cut.clock = try partitions.map { try end(of: $0).clock }.max() ?? .zero
        return cut
    }

    package func last(of partition: PartitionID) throws -> LogEntry? {
        guard let log = logs[partition], let end = ends[partition], end > .zero else { return nil }
        return try log.record(at: end).entry
    }

    /// When a record of a partition was recorded; nil where it is lost or damaged here, and others may have it.
    package func knownClock(
        of partition: PartitionID,
        at index: LogIndex
    ) throws -> HybridTimestamp? {
        guard let log = logs[partition], index > .zero, index <= log.lastIndex else { return nil }
        do {
            let entry = try log.record(at: index).entry
            return entry.kind == .lost ? nil : entry.clock
        } catch LogError.damaged { return nil }
    }

    /// Whether there is anything behind these records.
    package func hasNews(behind others: [PartitionID: LogIndex]) -> Bool {
        ends.contains { $0.value > others[$0.key] ?? .zero }
    }

    /// Whether these records are all before its ends.
    package func reaches(_ others: [PartitionID: LogIndex]) -> Bool {
        others.allSatisfy { $0.value <= ends[$0.key] ?? .zero }
    }

    /// Whether records behind these were lost here, or cannot be read: others may have them.
    package func hasLosses(behind others: [PartitionID: LogIndex]) -> Bool {
        ends.contains { partition, end in
            let first = (others[partition] ?? .zero).next
            guard let log = logs[partition], first <= end else { return false }
            return log.hasLosses(in: first...end)
        }
    }

    /// The same up to these records, which it reaches.
    package func ending(
        at ends: [PartitionID: LogIndex],
        clock: HybridTimestamp = .zero
    ) -> LogCut {
        var cut = self
        (cut.ends, cut.clock) = (ends, clock)
        return cut
    }

    /// The same up to an earlier clock.
    package func ending(at clock: HybridTimestamp) throws -> LogCut {
        var cut = self
        cut.clock = min(clock, self.clock)
        for (id, log) in logs {
            cut.ends[id] = min(try Self.end(of: log, at: cut.clock), ends[id] ?? .zero)
        }
        return cut
    }

    package var records: UInt64 { ends.values.reduce(0) { $0 + $1.raw } }

    /// The records behind `index`, as many as fit but at least one; none behind the cut.
    package func entries(
        of partition: PartitionID,
        behind index: LogIndex,
        maxBytes: Int
    ) throws -> [LogEntry] {
        guard let log = logs[partition], let end = ends[partition], index < end else { return [] }
        return try log.entries(index.next..<end.next, maxBytes: maxBytes)
    }

    /// The last record up to the clock. Clocks never go back in a log.
    private static func end(of log: MessageLog, at clock: HybridTimestamp) throws -> LogIndex {
        // Also where a record before it is damaged.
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

/// This node does not have everything up to now.
package struct CutFailure: Error, CustomStringConvertible {
    package let description: String
    package init(description: String) { self.description = description }
}

extension Node {
    private static var cutSeconds: UInt64 { 20 }

    /// Everything that anybody was answered before this call, and nothing half. Blocks, but holds up nobody.
    package func cutLogs() throws -> LogCut<Store.View> {
        let partitions = map.shipped
        try blocking { [self] in try await readBarrier([.keys] + partitions) }
        // Nobody was answered before that was committed, and so it is applied here. This node's clock may be past
        // that, and would never be closed where its time was set back.
        let applied = try cutLogs(at: HybridTimestamp(.max)).endingNow()
        guard !isAlone else { return applied }
        let clock = applied.clock
        let end = time.monotonic().adding(milliseconds: Self.cutSeconds * 1_000)
        // What others record at or before this clock may still be on its way here.
        while let open = partitions.first(where: { closed($0) < clock }) {
            guard time.monotonic() < end else {
                throw CutFailure(
                    description:
                        "partition \(open) on this node has not caught up with the other partitions"
                )
            }
            // Pulses say so, five times a second, and ring nobody.
            usleep(20_000)
        }
        return try cutLogs(at: clock)
    }

    /// Everything up to a moment that is over everywhere, as far as this node knows: a second ago or so. Nil before it
    /// knows. Asks nobody.
    package func cutClosedLogs() throws -> LogCut<Store.View>? {
        guard !isAlone else { return try cutLogs() }
        let clock = map.groups.map { closed($0) }.min() ?? .zero
        return clock > .zero ? try cutLogs(at: clock) : nil
    }

    package func logView() -> Store.View { logStore.view() }

    private func cutLogs(at clock: HybridTimestamp) throws -> LogCut<Store.View> {
        let partitions = map.shipped
        let applied = Dictionary(uniqueKeysWithValues: partitions.map { ($0, self.applied($0)) })
        return try cutLogs(partitions, at: clock, applied: applied)
    }

    func cutLogs(
        _ partitions: [PartitionID],
        at clock: HybridTimestamp,
        applied: [PartitionID: LogIndex]?
    ) throws -> LogCut<Store.View> {
        let view = logStore.view()
        var settings = MessageLogSettings()
        settings.recoveryRecords = 1
        var logs: [PartitionID: MessageLog] = [:]
        for id in partitions {
            logs[id] = try MessageLog.recover(id, from: view, mark: nil, settings: settings).log
        }
        return try LogCut(logs, at: clock, applied: applied)
    }

    /// Where the key partition's log ends by now.
    package func endOfKeyLog() throws -> LogIndex {
        var settings = MessageLogSettings()
        settings.recoveryRecords = 1
        let view = logStore.view()
        return try MessageLog.recover(.keys, from: view, mark: nil, settings: settings).log
            .lastIndex
    }

    /// Which history this is: also of a node that does not serve yet.
    package func storedIncarnation() throws -> Incarnation {
        let rows = StateReader(shared.spaces[.control], stateStore)
        if let row = try rows.group { return try ReplicaGroup(decoding: row.group).incarnation }
        let log = try MessageLog.recover(.control, from: logStore, mark: nil).log
        guard let group = try ReplicaGroup(beginning: log) else { throw NodeError.noIncarnation }
        return group.incarnation
    }

    /// Another number wherever records have others in their place by now, under the same indices and terms: after a restore,
    /// and where a loss was accepted.
    ///
    /// - Parameter isServed: Refuses while a partition is out of service: its rows may be behind.
    package func history(isServed: Bool = true) throws -> UInt64 {
        let view = isServed ? view() : storedView()
        let control = view.reader(.control)
        var writer = ByteWriter(reserving: 8 * (map.count + 2))
        writer.u64(try control.restorations().last?.history ?? 0)
        for partition in [.control] + map.all {
            let rows = view.reader(partition)
            writer.u64(try rows.counter(rows.keys.outboxFloor))
        }
        return Digest(of: writer.bytes).bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}
