import Backups
import Homeserver
import MessageLog
import Primitives
import Testing

@Suite("Lines that were on their way when a history ended")
struct OwedLinesTests {
    private let source = PartitionID(3)

    private func line(_ number: UInt8) -> Fact { .auditLineAdded(AuditLineAdded(leaf: [number])) }

    private func queued(_ number: UInt8, for target: PartitionID = .audit) -> Fact {
        var writer = ByteWriter()
        line(number).encode(into: &writer)
        return .outboxQueued(OutboxQueued(target: target.raw, message: writer.bytes))
    }

    private func received(_ sequence: UInt64) -> Fact {
        .outboxReceived(OutboxReceived(source: source.raw, sequence: sequence))
    }

    private func entry(_ index: UInt64, _ facts: Fact..., kind: RecordKind = .facts) -> LogEntry {
        let body = EntryBody.encode(facts)
        return LogEntry(term: Term(1), index: LogIndex(index), kind: kind, clock: .zero, body: body)
    }

    @Test("The record gets those that it lacks, none twice, and then takes any number")
    func lacking() throws {
        var owed = OwedLines()
        try owed.take(entry(1, kind: .incarnationBegun), of: source)
        try owed.take(
            entry(2, queued(9, for: .control), queued(1), queued(2), queued(3)),
            of: source
        )
        try owed.take(entry(2, received(1), line(1)), of: .audit)
        #expect(try owed.settlement(in: .audit) == [line(2), line(3), received(0)])
    }

    @Test("What an earlier restore settled is not owed again", arguments: [false, true])
    func restored(hasCome: Bool) throws {
        var owed = OwedLines()
        try owed.take(entry(2, queued(1)), of: source)
        try owed.take(entry(3, kind: .incarnationBegun), of: source)
        try owed.take(entry(4, queued(2), queued(3)), of: source)
        try owed.take(entry(2, received(hasCome ? 3 << 20 + 1 : 0)), of: .audit)
        let expected = (hasCome ? [] : [line(2)]) + [line(3), received(0)]
        #expect(try owed.settlement(in: .audit) == expected)
    }

    @Test("A survivor's record gets what only the lost nodes had taken")
    func survivor() throws {
        var owed = OwedLines()
        owed.isOneCut = false
        try owed.take(entry(2, received(1)), of: .audit)
        let taken = OutboxAcknowledged(target: PartitionID.audit.raw, upTo: 2)
        try owed.take(entry(2, queued(1), queued(2), .outboxAcknowledged(taken)), of: source)
        #expect(try owed.settlement(in: .audit) == [line(2), received(0)])
    }
}
