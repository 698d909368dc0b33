import Encryption
import KeyValue
import MessageLog
import Primitives
import Testing

/// Tests of examining a whole log for losses and of accepting all of them.
@Suite("Examining a log and accepting its losses")
struct ExaminationTests {
    private var uncached: MessageLogSettings {
        var settings = MessageLogSettings()
        settings.cacheBytesMax = 0
        return settings
    }

    private func examined(
        _ fixture: LogFixture,
        watermark: WatermarkEntry?,
        applied: LogIndex = .zero
    ) throws -> (RecoveredLog, LogExamination) {
        let recovered = try MessageLog.recover(
            fixture.partition,
            from: fixture.store,
            watermark: watermark,
            applied: applied
        )
        return (recovered, try recovered.examine(watermark: watermark, applied: applied))
    }

    /// Accepts all losses and returns the reopened log.
    private func acceptingLosses(
        _ fixture: LogFixture,
        watermark: WatermarkEntry?,
        applied: LogIndex = .zero
    ) throws -> LogFixture {
        var (recovered, found) = try examined(fixture, watermark: watermark, applied: applied)
        try recovered.log.acceptLosses(
            found,
            acknowledged: watermark,
            identity: nil,
            now: WallTime(milliseconds: 5_000)
        ) {
            try fixture.store.write($0, sync: true)
        }
        return fixture.reopened(watermark: recovered.log.watermarkEntry)
    }

    @Test("Examining an intact log finds no losses")
    func intactLog() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 9))
        let (_, found) = try examined(fixture, watermark: fixture.log.watermarkEntry, applied: 9)
        #expect(found.isClean && found.intact == 9 && found.losses.isEmpty)
    }

    @Test(
        "Corrupt entries anywhere in the log are reported as ranges with the surrounding timestamps"
    )
    func corruptRanges() throws {
        var fixture = LogFixture(settings: uncached)
        try fixture.append(entries(from: 1, count: 2_000))
        let watermark = fixture.log.watermarkEntry
        for index: UInt64 in [5, 6, 7, 1_500] { fixture.overwrite(index, [1]) }
        fixture.overwrite(6, nil)
        let (recovered, found) = try examined(fixture, watermark: watermark)
        #expect(recovered.checkResult == .corruptEntries([1_500]), "a start looks at the end only")
        #expect(found.checkResult == .corruptEntries([5, 6, 7, 1_500]))
        #expect(found.losses.map(\.indexes) == [5...7, 1_500...1_500])
        #expect(found.losses[0].storedBytes > 0)
        #expect(found.losses[0].after == HybridTimestamp(milliseconds: 1_004))
        #expect(found.losses[0].before == HybridTimestamp(milliseconds: 1_008))
        let after = try acceptingLosses(fixture, watermark: watermark)
        #expect(after.checkResult == .clean)
        let (_, again) = try examined(after, watermark: after.log.watermarkEntry)
        #expect(again.isClean && again.intact == 2_002, "two records say what was given up")
    }

    @Test("A lost tail extends to the highest acknowledged, applied or stored index")
    func end() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 10))
        let watermark = fixture.log.watermarkEntry
        for index: UInt64 in 8...10 { fixture.overwrite(index, nil) }
        #expect(try examined(fixture, watermark: watermark).1.losses.map(\.indexes) == [8...10])
        #expect(
            try examined(fixture, watermark: watermark, applied: 12).1.losses.map(\.indexes) == [
                8...12
            ],
            "rows bear witness too"
        )
        fixture.overwrite(14, [0])
        #expect(try examined(fixture, watermark: watermark).1.losses.map(\.indexes) == [8...14])
        let after = try acceptingLosses(fixture, watermark: watermark)
        #expect(after.checkResult == .clean && after.log.lastIndex == 15)
        #expect(after.log.lastTerm > watermark.hardState.term, "a vote may be lost with it")
    }

    @Test("Accepting a large loss writes only small batches", arguments: [false, true])
    func manyEntries(atEnd: Bool) throws {
        let count: UInt64 = 40_000
        var fixture = LogFixture(settings: uncached)
        try fixture.append(entries(from: 1, count: Int(count), bytes: 1))
        let watermark = fixture.log.watermarkEntry
        var batch = WriteBatch()
        batch.deleteRange(
            from: fixture.key(2),
            to: fixture.key(atEnd ? count + 1 : count),
            in: LogFamilies.records
        )
        try fixture.store.write(batch, sync: true)
        var (recovered, found) = try examined(fixture, watermark: watermark)
        #expect(found.losses.map(\.indexes) == [2...LogIndex(atEnd ? count : count - 1)])
        var sizes: [Int] = []
        try recovered.log.acceptLosses(
            found,
            acknowledged: watermark,
            identity: nil,
            now: WallTime(milliseconds: 5_000)
        ) {
            sizes.append($0.byteSize)
            try fixture.store.write($0, sync: true)
        }
        #expect(sizes.count > 3 && sizes.max()! < 2 << 20, "\(sizes)")
        let after = fixture.reopened(watermark: recovered.log.watermarkEntry)
        #expect(after.checkResult == .clean && after.log.losses.count == 1)
        let (_, again) = try examined(after, watermark: after.log.watermarkEntry)
        #expect(again.isClean && again.intact == Int(count) + 1)
    }

    @Test("Accepting a large loss can be repeated after a crash interrupts it")
    func interrupted() throws {
        struct PowerCut: Error {}
        var fixture = LogFixture(settings: uncached)
        try fixture.append(entries(from: 1, count: 5))
        var watermark = fixture.log.watermarkEntry
        watermark.lastIndex = 30_000
        var (recovered, found) = try examined(fixture, watermark: watermark)
        var written = 0
        #expect(throws: PowerCut.self) {
            try recovered.log.acceptLosses(
                found,
                acknowledged: watermark,
                identity: nil,
                now: WallTime(milliseconds: 5_000)
            ) {
                guard written < 2 else { throw PowerCut() }
                written += 1
                try fixture.store.write($0, sync: true)
            }
        }
        #expect(fixture.reopened(watermark: watermark).checkResult != .clean)
        let after = try acceptingLosses(fixture, watermark: watermark)
        #expect(after.checkResult == .clean && after.log.lastIndex > 30_000)
        let (_, again) = try examined(after, watermark: after.log.watermarkEntry)
        #expect(again.isClean)
    }

    @Test("A state store ahead of the log is a durability violation, even if the watermark matches")
    func stateStoreAhead() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 4))
        let (recovered, _) = try examined(
            fixture,
            watermark: fixture.log.watermarkEntry,
            applied: 5
        )
        #expect(
            recovered.checkResult == .durabilityViolation(.endMissing(have: 4, acknowledged: 5))
        )
    }

    @Test("A lost tail is accepted before other losses, so that no lost index is reused")
    func lostTailAndCorruptEntry() throws {
        var fixture = LogFixture(settings: uncached)
        try fixture.append(entries(from: 1, count: 10))
        let watermark = fixture.log.watermarkEntry
        fixture.overwrite(3, [1])
        fixture.overwrite(10, nil)
        let (_, found) = try examined(fixture, watermark: watermark)
        #expect(found.losses.map(\.indexes) == [10...10, 3...3])
        let after = try acceptingLosses(fixture, watermark: watermark)
        #expect(after.checkResult == .clean && after.log.lastIndex == 12)
        #expect(try after.log.entries(10..<11, maxBytes: .max).map(\.isBlank) == [true])
        #expect(try examined(after, watermark: after.log.watermarkEntry).1.isClean)
    }

    @Test("Accepting a missing watermark loses no entries and appends a loss notice")
    func watermarkMissing() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 6))
        let (recovered, found) = try examined(fixture, watermark: nil)
        #expect(recovered.checkResult == .durabilityViolation(.watermarkMissing))
        #expect(found.losses.isEmpty && !found.isClean && found.intact == 6)
        let after = try acceptingLosses(fixture, watermark: nil)
        #expect(after.checkResult == .clean && after.log.lastIndex == 7)
        let lossEntry = try after.log.record(at: 7)
        let notice = try LossNotice(decoding: lossEntry.body)
        #expect(notice.first == 7 && notice.last == 6, "an empty range")
        #expect(after.log.losses.isEmpty)
        #expect(try examined(after, watermark: after.log.watermarkEntry).1.isClean)
    }

    @Test("Accepting a lost vote advances to a later term")
    func vote() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 3))
        var expected = fixture.log.watermarkEntry
        expected.hardState.term = Term(8)
        expected.hardState.vote = ReplicaID(1)
        let (_, found) = try examined(fixture, watermark: expected)
        #expect(
            found.checkResult
                == .durabilityViolation(.termOlder(have: Term(1), acknowledged: Term(8)))
        )
        let after = try acceptingLosses(fixture, watermark: expected)
        #expect(after.log.hardState.term == Term(9) && after.log.hardState.vote == .none)
        #expect(after.reopened(watermark: expected).checkResult == .clean)
    }
}
