import BackupFormat
import Homeserver
import KeyValue
import MessageLog
import Primitives
import Projections
import RaftSnapshots
import Testing

/// Tests that audit entries in flight at the end of a restored history are delivered exactly once.
@Suite("Audit entries in flight at the end of a restored history")
struct PendingAuditEntriesTests {
    private let source = PartitionID(3)

    private func auditEntry(_ number: UInt8) -> Fact {
        .auditEntryAdded(AuditEntryAdded(leaf: [number]))
    }

    private func queued(_ number: UInt8, for target: PartitionID = .audit) -> Fact {
        var writer = ByteWriter()
        auditEntry(number).encode(into: &writer)
        return .outboxQueued(OutboxQueued(target: target.raw, message: writer.bytes))
    }

    private func received(_ sequence: UInt64) -> Fact {
        .outboxReceived(OutboxReceived(source: source.raw, sequence: sequence))
    }

    private func entry(_ index: UInt64, _ facts: Fact..., kind: RecordKind = .facts) -> LogEntry {
        let body = EntryBody.encode(facts)
        return LogEntry(term: Term(1), index: LogIndex(index), kind: kind, clock: .zero, body: body)
    }

    @Test("The audit log receives each missing entry once and then accepts any sequence number")
    func lacking() throws {
        var pending = PendingAuditEntries()
        try pending.take(entry(1, kind: .timelineStarted), of: source)
        try pending.take(
            entry(2, queued(9, for: .control), queued(1), queued(2), queued(3)),
            of: source
        )
        try pending.take(entry(2, received(1), auditEntry(1)), of: .audit)
        #expect(
            try pending.settlementFacts(in: .audit) == [auditEntry(2), auditEntry(3), received(0)]
        )
    }

    @Test("A Raft snapshot supplies the pending entries and the numbering of later ones")
    func snapshot() throws {
        let store = MemoryKeyValueStore(families: [.state])
        var projector = Projector(space: .first(of: source), store: store)
        let acknowledged = OutboxAcknowledged(target: PartitionID.audit.raw, upTo: 1)
        let facts = [
            queued(1), queued(2), queued(9, for: .control), .outboxAcknowledged(acknowledged),
        ]
        try projector.apply(facts, at: LogIndex(2), term: Term(1), clock: .zero)
        try store.write(projector.takeBatch().0, sync: false)
        var writer = RaftSnapshotWriter(.first(of: source), in: store, at: .zero, chunkBytes: 20)
        var pending = PendingAuditEntries()
        while let chunk = try writer.nextChunk() {
            try snapshotRows(in: chunk.bytes) { try pending.take(rowOf: $0, &$1, $2, of: source) }
        }
        try pending.take(entry(3, queued(3)), of: source)
        var delivered = pending
        try pending.take(entry(2, received(1)), of: .audit)
        #expect(
            try pending.settlementFacts(in: .audit) == [auditEntry(2), auditEntry(3), received(0)]
        )
        try delivered.take(entry(2, received(2)), of: .audit)
        #expect(try delivered.settlementFacts(in: .audit) == [auditEntry(3), received(0)])
    }

    @Test(
        "Audit entries that an earlier restore delivered are not delivered again",
        arguments: [false, true]
    )
    func restored(wasDelivered: Bool) throws {
        var pending = PendingAuditEntries()
        try pending.take(entry(2, queued(1)), of: source)
        try pending.take(entry(3, kind: .timelineStarted), of: source)
        try pending.take(entry(4, pending.settlementFacts(in: source)[0]), of: source)
        try pending.take(entry(5, queued(2), queued(3)), of: source)
        try pending.take(entry(2, received(wasDelivered ? 3 << 20 + 1 : 0)), of: .audit)
        let expected = (wasDelivered ? [] : [auditEntry(2)]) + [auditEntry(3), received(0)]
        #expect(try pending.settlementFacts(in: .audit) == expected)
    }

    @Test("Audit entries stay pending when the recovery of a region restarts their partition")
    func regionRecovery() throws {
        var pending = PendingAuditEntries()
        try pending.take(entry(2, queued(1)), of: source)
        try pending.take(entry(3, kind: .timelineStarted), of: source)
        #expect(try pending.settlementFacts(in: .audit) == [auditEntry(1)])
    }

    @Test(
        "After quorum loss recovery, the audit log receives entries that only the lost nodes had stored"
    )
    func quorumLossRecovery() throws {
        var pending = PendingAuditEntries()
        pending.isConsistentCut = false
        try pending.take(entry(2, received(1)), of: .audit)
        let acknowledged = OutboxAcknowledged(target: PartitionID.audit.raw, upTo: 2)
        try pending.take(
            entry(2, queued(1), queued(2), .outboxAcknowledged(acknowledged)),
            of: source
        )
        #expect(try pending.settlementFacts(in: .audit) == [auditEntry(2), received(0)])
    }
}
