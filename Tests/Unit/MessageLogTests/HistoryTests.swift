import Encryption
import KeyValue
import MessageLog
import Primitives
import Testing

/// A random sequence of operations, applied both to a log and to a model of it (an array of
/// entries).
private struct History {
    var fixture: LogFixture
    var model: [LogEntry] = []
    var base: UInt64 = 0
    var term: UInt64 = 1
    var clock: UInt64 = 1
    var generator: SeededGenerator
    /// The state that is certainly durable. `watermarks` has one element per batch, because a real
    /// watermark may lag by one batch.
    var synced: (model: [LogEntry], base: UInt64) = ([], 0)
    var watermarks: [WatermarkEntry] = []

    init(seed: UInt64, settings: MessageLogSettings) {
        generator = SeededGenerator(seed: seed)
        fixture = LogFixture(settings: settings)
    }

    mutating func number(below bound: UInt64) -> UInt64 { generator.next() % bound }

    var last: UInt64 { base + UInt64(model.count) }

    mutating func entry(_ index: UInt64) -> LogEntry {
        clock += 1
        return LogEntry(
            term: Term(term),
            index: LogIndex(index),
            clock: HybridTimestamp(clock),
            body: (0..<Int(number(below: 60))).map { UInt8(truncatingIfNeeded: $0) }
        )
    }

    mutating func step(into batch: inout WriteBatch) throws {
        switch number(below: 10) {
        case 0 where last > base + 1:
            term += 1
            let from = base + 1 + number(below: last - base)
            model.removeLast(Int(last - from + 1))
            let added = [entry(from)]
            model += added
            try append(added, into: &batch)
        case 1:
            term += 1
            fixture.log.setHardState(
                term: Term(term),
                vote: ReplicaID(number(below: 4)),
                into: &batch
            )
        case 2 where fixture.log.durableIndex.raw > base:
            let through = base + 1 + number(below: fixture.log.durableIndex.raw - base)
            model.removeFirst(Int(through - base))
            base = through
            try fixture.log.truncatePrefix(through: LogIndex(through), into: &batch)
        default:
            let first = last + 1
            let added = (0..<1 + number(below: 5)).map { offset in entry(first + offset) }
            model += added
            try append(added, into: &batch)
        }
    }

    /// Appends as a replica does: the term and commit index are written in the same batch as the
    /// entries.
    private mutating func append(_ added: [LogEntry], into batch: inout WriteBatch) throws {
        fixture.log.noteCommitted(LogIndex(base))
        let state = fixture.log.hardState
        if state.term < Term(term) {
            fixture.log.setHardState(term: Term(term), vote: state.vote, into: &batch)
        }
        try fixture.log.append(added, into: &batch)
    }

    mutating func writeRandomBatch() throws {
        var batch = WriteBatch()
        for _ in 0..<1 + number(below: 3) { try step(into: &batch) }
        try fixture.store.write(batch, sync: true)
        fixture.log.markDurable(fixture.log.tail)
        synced = (model, base)
        watermarks.append(fixture.log.watermarkEntry)
    }

    func expectMatchesModel(_ log: MessageLog) throws {
        #expect(log.firstIndex == LogIndex(base + 1) && log.lastIndex == LogIndex(last))
        if !model.isEmpty {
            let range = log.firstIndex..<log.lastIndex.next
            #expect(try log.entries(range, maxBytes: .max) == model)
        }
        let report = try log.verify()
        #expect(report.firstCorrupt == nil && report.intact == model.count)
    }
}

/// Model-based tests of `MessageLog` with random operations and crashes.
@Suite("Random log histories")
struct HistoryTests {
    @Test(
        "After random operations, the log matches the model before and after a restart",
        arguments: 1...60 as ClosedRange<UInt64>
    )
    func same(seed: UInt64) throws {
        var settings = MessageLogSettings()
        settings.cacheBytesMax = Int(seed % 3) * 300
        var history = History(seed: seed, settings: settings)
        for _ in 0..<60 {
            try history.writeRandomBatch()
            try history.expectMatchesModel(history.fixture.log)
        }
        let reopened = history.fixture.reopened(
            watermark: history.watermarks.last,
            settings: settings
        )
        #expect(reopened.checkResult == .clean)
        #expect(reopened.log.tail == history.fixture.log.tail)
        #expect(reopened.log.hardState == history.fixture.log.hardState)
        #expect(reopened.log.committed <= history.fixture.log.committed)
        try history.expectMatchesModel(reopened.log)
    }

    @Test(
        "After a power failure, no synced entry is lost and a lagging watermark reports no violation",
        arguments: 100...160 as ClosedRange<UInt64>
    )
    func powerCut(seed: UInt64) throws {
        var history = History(seed: seed, settings: MessageLogSettings())
        for _ in 0..<1 + history.number(below: 40) { try history.writeRandomBatch() }
        let certain = history.synced
        var batch = WriteBatch()
        try history.step(into: &batch)
        try history.fixture.store.write(batch, sync: false)
        history.fixture.store.crash()
        (history.model, history.base) = certain
        for watermark in history.watermarks.suffix(2) {
            let reopened = history.fixture.reopened(watermark: watermark)
            #expect(reopened.checkResult == .clean)
            try history.expectMatchesModel(reopened.log)
        }
    }

    @Test(
        "The loss of a synced batch is detected, unless that batch did not change the watermark",
        arguments: 200...300 as ClosedRange<UInt64>
    )
    func lostBatch(seed: UInt64) throws {
        var history = History(seed: seed, settings: MessageLogSettings())
        for _ in 0..<2 + history.number(below: 40) { try history.writeRandomBatch() }
        let before = history.watermarks[history.watermarks.count - 2]
        let watermark = try #require(history.watermarks.last)
        history.fixture.store.crash(.init(tearsLastSynced: true))
        let reopened = history.fixture.reopened(watermark: watermark)
        if watermark == before {
            // The batch only trimmed the log, so every acknowledged entry is still present.
            #expect(reopened.checkResult == .clean)
        } else {
            guard case .durabilityViolation = reopened.checkResult else {
                Issue.record("seed \(seed): \(before) became \(watermark) unnoticed")
                return
            }
        }
        #expect(history.fixture.reopened(watermark: before).checkResult == .clean)
    }
}
