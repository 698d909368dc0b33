import Encryption
package import Homeserver
package import KeyValue
package import MessageLog
package import Primitives
import Raft

/// How a cluster goes on from a snapshot (architecture 2.8): with its logs up to there, and behind each the
/// record that begins the next history, which one new node has by itself.
///
/// The key partition's log is not in a snapshot. It begins anew behind its old end, and states all keys.
package struct Restoration: Sendable {
    private static var factsTogether: Int { 1_000 }

    package let incarnation: Incarnation
    private let replica: ReplicaID
    private let clock: HybridTimestamp
    /// What is promised once everything is on the disk.
    package private(set) var marks: [MarkEntry] = []

    /// - Parameters:
    ///   - incarnation: The next one.
    ///   - node: A number that no node had before.
    ///   - clock: Past that of every record in the snapshot.
    package init(_ incarnation: Incarnation, as node: NodeID, clock: HybridTimestamp) {
        self.incarnation = incarnation
        replica = ReplicaID(of: node)
        self.clock = clock
    }

    private var group: ReplicaGroup {
        ReplicaGroup(incarnation, members: VoterConfiguration(voters: [replica]))
    }

    /// A partition's log before its first record.
    package func begin(
        _ partition: PartitionID,
        in store: any KeyValueReader,
        into batch: inout WriteBatch
    ) -> MessageLog {
        var settings = MessageLogSettings()
        // Nobody reads it before the next start.
        settings.cacheBytesMax = 0
        return MessageLog.begin(partition, as: replica, in: store, settings: settings, into: &batch)
    }

    /// Behind the last record of the snapshot.
    ///
    /// - Parameter facts: What is different from now on.
    package mutating func end(
        _ log: inout MessageLog,
        _ facts: [Fact] = [],
        into batch: inout WriteBatch
    ) throws {
        // What followed the snapshot may have given out any number up to there.
        let floor = numbersFloor(at: log.lastIndex.next)
        let begun = IncarnationBegun(group, outboxAbove: floor, keysAbove: floor)
        var entries = [entry(behind: log, kind: .incarnationBegun, begun.encoded)]
        for first in stride(from: 0, to: facts.count, by: Self.factsTogether) {
            let some = Array(facts[first..<min(first + Self.factsTogether, facts.count)])
            let body = EntryBody.encode(some)
            entries.append(entry(behind: log, by: entries.count + 1, kind: .facts, body))
        }
        try append(entries, to: &log, into: &batch)
        finish(log)
    }

    /// The key partition's log, with its first record.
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
            waiting: [],
            group: group.encoded
        )
        let body = EntryBody.encode([.keyLogBegun(begun)])
        try append([entry(behind: log, kind: .facts, body)], to: &log, into: &batch)
        return log
    }

    package func restate(
        _ keys: KeysRestated,
        in log: inout MessageLog,
        into batch: inout WriteBatch
    ) throws {
        let body = EntryBody.encode([.keysRestated(keys)])
        try append([entry(behind: log, kind: .facts, body)], to: &log, into: &batch)
    }

    /// Nothing more is restored of this partition.
    package mutating func finish(_ log: MessageLog) {
        marks.append(log.markEntry)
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
        // Nobody was elected in this term: the first to lead does so in the next.
        log.setHardState(term: last.term, vote: .none, replica: replica, into: &batch)
        log.noteCommitted(last.index)
        try log.append(entries, into: &batch)
    }
}
