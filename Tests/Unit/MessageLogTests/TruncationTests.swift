import Encryption
import KeyValue
import MessageLog
import Primitives
import Testing

/// Tests of trimming a prefix of the log.
@Suite("Truncation")
struct TruncationTests {
    private var uncached: MessageLogSettings {
        var settings = MessageLogSettings()
        settings.cacheBytesMax = 0
        return settings
    }

    @Test("A trimmed prefix is deleted, and the remaining log verifies from the new base")
    func trim() throws {
        var fixture = LogFixture(settings: uncached)
        try fixture.append(entries(from: 1, count: 20))
        try fixture.writeSynced { log, batch in try log.truncatePrefix(through: 12, into: &batch) }
        #expect(fixture.log.firstIndex == 13)
        for index in 1...12 as ClosedRange<UInt64> {
            #expect(fixture.row(index) == nil)
        }
        #expect(throws: LogError.compacted(first: 13)) { try fixture.log.record(at: 12) }
        #expect(fixture.log.term(at: 12) == .term(Term(1)))
        #expect(fixture.log.term(at: 11) == .compacted)
        let reopened = fixture.reopened(watermark: fixture.log.watermarkEntry)
        #expect(reopened.checkResult == .clean)
        #expect(reopened.log.firstIndex == 13)
        #expect(try reopened.log.verify().intact == 8)
        // Even after the whole log is trimmed, the next entry continues the hash chain.
        try fixture.writeSynced { log, batch in try log.truncatePrefix(through: 20, into: &batch) }
        #expect(fixture.log.isEmpty)
        try fixture.append(entries(from: 21, count: 1))
        var straight = LogFixture()
        try straight.append(entries(from: 1, count: 21))
        #expect(fixture.log.tail == straight.log.tail)
        #expect(fixture.reopened(watermark: fixture.log.watermarkEntry).checkResult == .clean)
    }

    @Test("A log cannot be trimmed through a corrupt entry until its loss is accepted")
    func trimBehindLoss() throws {
        var fixture = LogFixture(settings: uncached)
        try fixture.append(entries(from: 1, count: 12))
        fixture.overwrite(6, [1])
        var batch = WriteBatch()
        #expect(throws: LogError.self) { try fixture.log.truncatePrefix(through: 6, into: &batch) }
        #expect(batch.isEmpty && fixture.log.firstIndex == 1)
        try fixture.writeSynced { log, batch in
            try log.acceptLoss(
                of: 6...6,
                term: Term(1),
                clock: HybridTimestamp(milliseconds: 99_000),
                reason: "rot",
                into: &batch
            )
        }
        try fixture.writeSynced { log, batch in try log.truncatePrefix(through: 6, into: &batch) }
        for log in [fixture.log, fixture.reopened(watermark: fixture.log.watermarkEntry).log] {
            let report = try log.verify()
            #expect(report.firstCorrupt == nil && report.intact == 7, "\(report)")
        }
        try fixture.writeSynced { log, batch in try log.truncatePrefix(through: 7, into: &batch) }
        let reopened = fixture.reopened(watermark: fixture.log.watermarkEntry)
        #expect(reopened.checkResult == .clean && reopened.log.losses.isEmpty)
        #expect(try reopened.log.verify().intact == 6)
    }
}
