import Encryption
import KeyValue
import MessageLog
import Primitives
import Testing

/// Tests of accepting the loss of log entries that cannot be repaired.
@Suite("Accepting the loss of log entries")
struct AcceptLossTests {
    private let clock = HybridTimestamp(milliseconds: 99_000)
    private var uncached: MessageLogSettings {
        var settings = MessageLogSettings()
        settings.cacheBytesMax = 0
        return settings
    }

    @Test(
        "Accepting a loss blanks the corrupt entries, appends a loss notice and allows further appends"
    )
    func corruptRange() throws {
        var fixture = LogFixture(settings: uncached)
        try fixture.append(entries(from: 1, count: 12))
        fixture.overwrite(5, [1])
        fixture.overwrite(6, nil)
        #expect(
            fixture.reopened(watermark: fixture.log.watermarkEntry).checkResult
                == .corruptEntries([5, 6])
        )
        try fixture.writeSynced { log, batch in
            try log.acceptLoss(of: 5...6, term: Term(1), clock: clock, reason: "rot", into: &batch)
        }
        try fixture.append(entries(from: 14, count: 2, term: 2))
        let reopened = fixture.reopened(watermark: fixture.log.watermarkEntry, settings: uncached)
        #expect(reopened.checkResult == .clean)
        for log in [fixture.log, reopened.log] {
            let report = try log.verify()
            #expect(report.firstCorrupt == nil && report.intact == 15 && report.blank == 2)
            #expect(try log.record(at: 5).entry.isBlank)
            let lossEntry = try log.record(at: 13)
            #expect(lossEntry.header.kind == .lossAccepted)
            let notice = try LossNotice(decoding: lossEntry.body)
            #expect(notice == LossNotice(first: 5, last: 6, reason: "rot"))
            #expect(log.losses.map(\.first) == [5] && log.losses.map(\.last) == [6])
        }
        // The entries after the loss are chained to it, so a change to them is still detected.
        var row = try #require(fixture.row(7))
        row[70] ^= 1
        fixture.overwrite(7, row)
        #expect(try fixture.log.verify().firstCorrupt?.index == 7)
    }

    @Test("A lost log tail is padded up to the watermark, so that no index is reused")
    func end() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 5))
        try fixture.append(entries(from: 6, count: 3))
        fixture.writeSynced { log, batch in
            log.setHardState(term: Term(3), vote: ReplicaID(1), into: &batch)
        }
        let watermark = fixture.log.watermarkEntry
        fixture.store.crash(.init(tearsLastSynced: true))
        fixture.overwrite(8, nil)
        var corrupt = fixture.reopened(watermark: watermark)
        #expect(
            corrupt.checkResult
                == .durabilityViolation(.termOlder(have: Term(1), acknowledged: Term(3)))
        )
        let from = corrupt.log.lastIndex.next
        #expect(from == 8)
        try corrupt.writeSynced { log, batch in
            try log.acceptLoss(
                of: from...watermark.lastIndex,
                term: Term(4),
                clock: clock,
                reason: "power",
                into: &batch
            )
        }
        #expect(corrupt.log.lastIndex == 9 && corrupt.log.lastTerm == Term(4))
        #expect(corrupt.log.hardState.term == Term(4) && corrupt.log.hardState.vote == .none)
        for watermark in [watermark, corrupt.log.watermarkEntry] {
            let reopened = corrupt.reopened(watermark: watermark)
            #expect(reopened.checkResult == .clean)
            #expect(try reopened.log.verify().intact == 9)
            #expect(
                try reopened.log.entries(8..<10, maxBytes: .max).map(\.isBlank) == [true, false]
            )
        }
    }

    @Test("The loss of a corrupt last entry can be accepted")
    func corruptEnd() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 10))
        let watermark = fixture.log.watermarkEntry
        fixture.overwrite(10, [0])
        var corrupt = fixture.reopened(watermark: watermark)
        guard case .durabilityViolation(.endCorrupt) = corrupt.checkResult else {
            Issue.record("the corrupt end was not detected")
            return
        }
        #expect(corrupt.log.lastIndex == 9)
        #expect(try corrupt.log.record(at: 9).entry.index == 9, "it stays readable")
        try corrupt.writeSynced { log, batch in
            try log.acceptLoss(
                of: 10...10,
                term: Term(1),
                clock: clock,
                reason: "rot",
                into: &batch
            )
        }
        let reopened = corrupt.reopened(watermark: corrupt.log.watermarkEntry)
        #expect(reopened.checkResult == .clean)
        #expect(try reopened.log.verify().intact == 11)
    }

    @Test("Verification rejects an entry that is marked as lost without an accepted loss")
    func forged() throws {
        var fixture = LogFixture(settings: uncached)
        try fixture.append(entries(from: 1, count: 6))
        try fixture.append([
            LogEntry(
                term: Term(1),
                index: 7,
                kind: .lost,
                clock: clock,
                body: []
            )
        ])
        #expect(
            try fixture.log.verify().firstCorrupt?.reason
                == "the entry is marked as lost, but the loss was never accepted"
        )
    }

    @Test("A loss outside the log, or with an old clock or term, is rejected and changes nothing")
    func refused() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 6))
        let before = fixture.log.tail
        var batch = WriteBatch()
        #expect(throws: LogError.self) {
            try fixture.log.acceptLoss(
                of: 9...10,
                term: Term(1),
                clock: clock,
                reason: "",
                into: &batch
            )
        }
        #expect(throws: LogError.self) {
            try fixture.log.acceptLoss(
                of: 3...3,
                term: Term(1),
                clock: .zero,
                reason: "",
                into: &batch
            )
        }
        #expect(throws: LogError.self) {
            try fixture.log.acceptLoss(
                of: 3...3,
                term: .zero,
                clock: clock,
                reason: "",
                into: &batch
            )
        }
        #expect(batch.isEmpty && fixture.log.tail == before)
    }
}
