import Encryption
import KeyValue
import MessageLog
import Primitives
import Testing

/// Tests of detecting and repairing corrupt entries in `MessageLog`.
@Suite("Log corruption")
struct LogCorruptionTests {
    private var uncached: MessageLogSettings {
        var settings = MessageLogSettings()
        settings.cacheBytesMax = 0
        return settings
    }

    /// Creates a log of twelve entries, none of them cached.
    private func fixture() throws -> LogFixture {
        var fixture = LogFixture(settings: uncached)
        try fixture.append(entries(from: 1, count: 12, bytes: 10))
        return fixture
    }

    @Test(
        "A record of an unknown version with a valid chain value is unsupported, not corrupt",
        arguments: [1, 12] as [UInt64]
    )
    func unknownVersion(index: UInt64) throws {
        let fixture = try fixture()
        var row = try #require(fixture.row(index))
        row[0] += 1
        let previous = try fixture.log.chain(at: LogIndex(index - 1))
        previous.chained(with: row[..<RecordHeader.count]).withUnsafeBytes {
            row.replaceSubrange(RecordHeader.count..<RecordHeader.count + Digest.count, with: $0)
        }
        fixture.overwrite(index, row)
        let expected = LogError.unsupported(fixture.partition, LogIndex(index), .unknownVersion(3))
        #expect(throws: expected) { try fixture.log.verify() }
        let watermark = fixture.log.watermarkEntry
        #expect(throws: expected) {
            try MessageLog.recover(fixture.partition, from: fixture.store, watermark: watermark)
        }
    }

    @Test("Verification reports every flipped bit in the row of an entry")
    func flippedRow() throws {
        let fixture = try fixture()
        let row = try #require(fixture.row(6))
        for bit in 0..<row.count * 8 {
            var changed = row
            changed[bit / 8] ^= 1 << (bit % 8)
            fixture.overwrite(6, changed)
            let report = try fixture.log.verify()
            #expect(report.firstCorrupt?.index == 6, "bit \(bit)")
            #expect(
                fixture.reopened(watermark: fixture.log.watermarkEntry).checkResult
                    == .corruptEntries([6])
            )
        }
    }

    @Test(
        "Every flipped bit in the last entry is a durability violation, as no later entry confirms it"
    )
    func flippedEnd() throws {
        let fixture = try fixture()
        let watermark = fixture.log.watermarkEntry
        let row = try #require(fixture.row(12))
        for bit in 0..<row.count * 8 {
            var changed = row
            changed[bit / 8] ^= 1 << (bit % 8)
            fixture.overwrite(12, changed)
            guard case .durabilityViolation = fixture.reopened(watermark: watermark).checkResult
            else {
                Issue.record("bit \(bit) went unnoticed")
                return
            }
        }
    }

    @Test("Every flipped bit in a metadata row is a durability violation")
    func flippedMeta() throws {
        var fixture = try fixture()
        fixture.writeSynced { log, batch in
            log.setHardState(term: Term(2), vote: ReplicaID(1), into: &batch)
        }
        try fixture.writeSynced { log, batch in try log.truncatePrefix(through: 2, into: &batch) }
        let watermark = fixture.log.watermarkEntry
        for (key, value) in try fixture.store.rows(in: LogFamilies.meta) {
            for bit in 0..<value.count * 8 {
                var changed = value
                changed[bit / 8] ^= 1 << (bit % 8)
                var batch = WriteBatch()
                batch.put(key, changed, in: LogFamilies.meta)
                try fixture.store.write(batch, sync: true)
                guard
                    case .durabilityViolation(.endCorrupt) = fixture.reopened(watermark: watermark)
                        .checkResult
                else {
                    Issue.record("bit \(bit) of \(key) went unnoticed")
                    return
                }
            }
            var batch = WriteBatch()
            batch.put(key, value, in: LogFamilies.meta)
            try fixture.store.write(batch, sync: true)
        }
        #expect(fixture.reopened(watermark: watermark).checkResult == .clean)
    }

    @Test("Replacing a body together with its digest breaks the hash chain")
    func consistentForgery() throws {
        var fixture = try fixture()
        var other = LogFixture()
        var changed = entries(from: 1, count: 12, bytes: 10)
        changed[5].body = [0]
        try other.append(changed)
        var row = try #require(other.row(6))
        row.replaceSubrange(64..<96, with: try #require(fixture.row(6))[64..<96])
        fixture.overwrite(6, row)
        #expect(
            try fixture.log.verify().firstCorrupt
                == .init(index: 6, reason: "the hash chain is broken")
        )
        // With its own chain hash the forged entry looks intact, but its successor no longer
        // matches.
        fixture.overwrite(6, other.row(6))
        #expect(try fixture.log.verify().firstCorrupt?.index == 7)
        try fixture.append(entries(from: 13, count: 1))
    }

    @Test("Verification reports a missing row, a misplaced row and a missing body")
    func misplaced() throws {
        let fixture = try fixture()
        let seven = try #require(fixture.row(7))
        fixture.overwrite(7, nil)
        #expect(try fixture.log.verify().firstCorrupt?.reason == "the entry is missing")
        fixture.overwrite(7, fixture.row(6))
        #expect(
            try fixture.log.verify().firstCorrupt?.reason
                == "its header does not match its position in the log"
        )
        fixture.overwrite(7, seven)
        fixture.overwrite(10, Array(try #require(fixture.row(10)).prefix(96)))
        let reason = "its body does not match its digest"
        #expect(try fixture.log.verify().firstCorrupt == .init(index: 10, reason: reason))
        #expect(throws: LogError.corrupt(PartitionID(3), 10, reason)) {
            try fixture.log.record(at: 10)
        }
    }

    @Test("Verification reports every flipped bit in an entry without a body")
    func flippedEmpty() throws {
        var fixture = LogFixture(settings: uncached)
        try fixture.append(entries(from: 1, count: 4, bytes: 0))
        let row = try #require(fixture.row(2))
        for bit in 0..<row.count * 8 {
            var changed = row
            changed[bit / 8] ^= 1 << (bit % 8)
            fixture.overwrite(2, changed)
            #expect(try fixture.log.verify().firstCorrupt?.index == 2, "bit \(bit)")
        }
    }

    @Test("A read never returns a corrupt entry")
    func neverReturned() throws {
        let fixture = try fixture()
        var row = try #require(fixture.row(6))
        row[row.count - 1] ^= 1
        fixture.overwrite(6, row)
        #expect(throws: LogError.corrupt(PartitionID(3), 6, "its body does not match its digest")) {
            try fixture.log.entries(1..<13, maxBytes: .max)
        }
        #expect(try fixture.log.entries(1..<6, maxBytes: .max).count == 5)
        #expect(try fixture.log.entries(7..<13, maxBytes: .max).count == 6)
        #expect(fixture.log.term(at: 6) == .term(Term(1)))
        fixture.overwrite(6, Array(row[..<30]))
        #expect(fixture.log.term(at: 6) == .corrupt)
    }

    @Test("Verification lists several corrupt entries, reports progress and can be stopped")
    func report() throws {
        var fixture = LogFixture(settings: uncached)
        try fixture.append(entries(from: 1, count: 3_500, bytes: 1))
        for index in [40, 41, 2_000] as [UInt64] { fixture.overwrite(index, nil) }
        var progress: [LogIndex] = []
        let all = try fixture.log.verify(corruptEntriesMax: 10) {
            progress.append($0)
            return true
        }
        #expect(all.corruptEntries.map(\.index) == [40, 41, 2_000])
        #expect(all.intact == 3_497 && !all.stoppedEarly)
        #expect(progress == [1_001, 2_001, 3_001])
        #expect(try fixture.log.verify().corruptEntries.map(\.index) == [40])
        let stopped = try fixture.log.verify(corruptEntriesMax: 10) { _ in false }
        #expect(stopped.stoppedEarly && stopped.intact == 998)
        #expect(try fixture.log.verify(100...200).intact == 101)
    }

    @Test("A peer's copy repairs a corrupt entry only if it matches the hash chain")
    func repair() throws {
        var fixture = try fixture()
        let good = entries(from: 1, count: 12, bytes: 10)
        for lost in [[6], [5, 6], [10, 11]] as [[UInt64]] {
            for index in lost { fixture.overwrite(index, [1, 2, 3]) }
            var copies = lost.map { good[Int($0) - 1] }
            var wrong = copies
            wrong[0].body[0] ^= 1
            #expect(throws: LogError.self) {
                try fixture.writeSynced { log, batch in try log.repair(with: wrong, into: &batch) }
            }
            wrong = copies
            wrong[0].clock = HybridTimestamp(5)
            #expect(throws: LogError.self) {
                try fixture.writeSynced { log, batch in try log.repair(with: wrong, into: &batch) }
            }
            copies.reserveCapacity(8)
            try fixture.writeSynced { log, batch in try log.repair(with: copies, into: &batch) }
            #expect(try fixture.log.verify().intact == 12)
            #expect(try fixture.log.entries(1..<13, maxBytes: .max) == good)
        }
        fixture.overwrite(6, nil)
        fixture = fixture.reopened(watermark: fixture.log.watermarkEntry, settings: uncached)
        #expect(fixture.log.corruptIndexes == [6])
        try fixture.writeSynced { log, batch in try log.repair(with: [good[5]], into: &batch) }
        #expect(fixture.log.corruptIndexes.isEmpty)
        fixture.overwrite(12, [])
        try fixture.writeSynced { log, batch in try log.repair(with: [good[11]], into: &batch) }
        #expect(fixture.reopened(watermark: fixture.log.watermarkEntry).checkResult == .clean)
    }
}
