import Encryption
package import Homeserver
package import KeyValue
package import MessageLog
package import Primitives
import Raft

/// A builder for the logs of a cluster restored from a snapshot. Each log contains the snapshot's
/// entries followed by an entry that begins the next timeline, with one new node as its only
/// member.
///
/// A snapshot does not contain the key partition's log. That log restarts after its previous last
/// index and restates all keys.
package struct Restoration: Sendable {
    private static var factsPerEntry: Int { 1_000 }

    package let timeline: Timeline
    private let replica: ReplicaID
    private let clock: HybridTimestamp
    /// The durability watermarks that apply once everything is on disk.
    package private(set) var watermarks: [WatermarkEntry] = []

    /// - Parameter timeline: The new timeline.
    /// - Parameter node: An ID that no node has had before.
    /// - Parameter clock: A timestamp later than that of every entry in the snapshot.
    package init(_ timeline: Timeline, as node: NodeID, clock: HybridTimestamp) {
        self.timeline = timeline
        replica = ReplicaID(of: node)
        self.clock = clock
    }

    private var group: ReplicaGroup {
        ReplicaGroup(timeline, members: VoterConfiguration(voters: [replica]))
    }

    /// Creates an empty log for a partition.
    package func begin(
        _ partition: PartitionID,
        in store: any KeyValueReader,
        into batch: inout WriteBatch
    ) -> MessageLog {
        var settings = MessageLogSettings()
        // Nothing reads the log before the next startup.
        settings.cacheBytesMax = 0
        return MessageLog.begin(partition, as: replica, in: store, settings: settings, into: &batch)
    }

    /// Returns the replacement of a log's lost first entry, which must name the replica group.
    package func firstEntry(replacing lost: LogEntry) -> LogEntry {
        LogEntry(
            term: lost.term,
            index: lost.index,
            kind: .timelineStarted,
            clock: lost.clock,
            body: TimelineBegun(group, outboxAbove: 0, keysAbove: 0).encoded
        )
    }

    /// Begins the new timeline after the snapshot's last entry.
    ///
    /// - Parameter facts: The changes that take effect in the new timeline.
    package func end(
        _ log: inout MessageLog,
        _ facts: [Fact] = [],
        into batch: inout WriteBatch
    ) throws {
        // Entries after the snapshot may have issued any number up to this floor.
        let floor = numbersFloor(at: log.lastIndex.next)
        let begun = TimelineBegun(group, outboxAbove: floor, keysAbove: floor)
        var entries = [entry(behind: log, kind: .timelineStarted, begun.encoded)]
        for first in stride(from: 0, to: facts.count, by: Self.factsPerEntry) {
            let some = Array(facts[first..<min(first + Self.factsPerEntry, facts.count)])
            let body = EntryBody.encode(some)
            entries.append(entry(behind: log, by: entries.count + 1, kind: .facts, body))
        }
        try append(entries, to: &log, into: &batch)
    }

    /// Appends one further entry of the new timeline.
    package func append(
        facts: [Fact],
        to log: inout MessageLog,
        into batch: inout WriteBatch
    ) throws {
        try append(
            [entry(behind: log, kind: .facts, EntryBody.encode(facts))],
            to: &log,
            into: &batch
        )
    }

    /// Creates the key partition's log with its first entry.
    package func beginKeys(
        in store: any KeyValueReader,
        behind end: LogIndex,
        epoch: UInt32,
        nextKeyID: UInt64,
        into batch: inout WriteBatch
    ) throws -> MessageLog {
        var log = begin(.keys, in: store, into: &batch)
        log.reset(to: LogTail(index: end, term: Term(1), clock: clock, chain: .zero), into: &batch)
        let begun = KeyLogBegun(
            epoch: epoch,
            destroyedUnder: 0,
            nextKeyID: nextKeyID,
            numbers: [],
            queued: [],
            group: group.encoded
        )
        let body = EntryBody.encode([.keyLogBegun(begun)])
        try append([entry(behind: log, kind: .facts, body)], to: &log, into: &batch)
        return log
    }

    /// Completes the restore of a partition and records its watermark.
    package mutating func finish(_ log: MessageLog) {
        watermarks.append(log.watermarkEntry)
    }

    private func entry(
        behind log: MessageLog,
        by distance: Int = 1,
        kind: RecordKind,
        _ body: [UInt8]
    ) -> LogEntry {
        LogEntry(
            term: max(log.lastTerm, Term(1)),
            index: log.lastIndex.advanced(by: distance),
            kind: kind,
            clock: max(clock, log.tail.clock),
            body: body
        )
    }

    private func append(
        _ entries: [LogEntry],
        to log: inout MessageLog,
        into batch: inout WriteBatch
    ) throws {
        guard let last = entries.last else { return }
        // No leader was elected in this term. The first leader is elected in the next one.
        log.setHardState(term: last.term, vote: .none, replica: replica, into: &batch)
        log.noteCommitted(last.index)
        try log.append(entries, into: &batch)
    }
}
