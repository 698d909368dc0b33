import Encryption
import KeyValue
import MessageLog
import Primitives
import Testing

/// Tests of detecting the loss of acknowledged writes by comparing a log with its durability
/// watermark.
@Suite("The durability watermark")
struct WatermarkTests {
    @Test("A missing watermark is accepted for a new log but is a violation for a used log")
    func missing() throws {
        var fixture = LogFixture()
        #expect(fixture.checkResult == .clean)
        try fixture.append(entries(from: 1, count: 1))
        #expect(
            fixture.reopened(watermark: nil).checkResult == .durabilityViolation(.watermarkMissing)
        )
        #expect(fixture.reopened(watermark: fixture.log.watermarkEntry).checkResult == .clean)
    }

    @Test("A watermark may lag by omitting a new partition, but a missing watermark is a violation")
    func unnamed() throws {
        var fixture = LogFixture()
        fixture.writeSynced { log, batch in
            log.setHardState(
                term: Term(1),
                vote: ReplicaID(1),
                replica: ReplicaID(1),
                into: &batch
            )
        }
        try fixture.append(entries(from: 1, count: 3))
        let watermark = DurabilityWatermark(bootEpoch: 1)
        let named = fixture.reopened(watermark: watermark.expectation(for: fixture.partition))
        #expect(named.checkResult == .clean)
        #expect(
            fixture.reopened(watermark: nil).checkResult == .durabilityViolation(.watermarkMissing)
        )
        #expect(
            LogFixture(watermark: watermark.expectation(for: PartitionID(3))).checkResult == .clean
        )
    }

    @Test("The loss of the last synced batch is detected")
    func tornBatch() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 5))
        try fixture.append(entries(from: 6, count: 3))
        let watermark = fixture.log.watermarkEntry
        fixture.store.crash(.init(tearsLastSynced: true))
        let reopened = fixture.reopened(watermark: watermark)
        #expect(reopened.log.lastIndex == 5)
        #expect(reopened.checkResult == .durabilityViolation(.endMissing(have: 5, acknowledged: 8)))
    }

    @Test("A crash loses only unsynced batches, and the lagging watermark reports no violation")
    func unsynced() throws {
        for kept in 0...3 {
            var fixture = LogFixture()
            try fixture.append(entries(from: 1, count: 5))
            let watermark = fixture.log.watermarkEntry
            for round in 0..<3 as Range<UInt64> {
                var batch = WriteBatch()
                try fixture.log.append(
                    entries(from: 6 + round * 2, count: 2),
                    into: &batch
                )
                try fixture.store.write(batch, sync: false)
            }
            fixture.store.crash(.init(unsyncedKept: kept))
            let reopened = fixture.reopened(watermark: watermark)
            #expect(reopened.checkResult == .clean)
            #expect(reopened.log.lastIndex == LogIndex(5 + 2 * UInt64(kept)))
            #expect(try reopened.log.verify().firstCorrupt == nil)
        }
    }

    @Test("A deliberate truncation after the watermark was written is not a violation")
    func truncatedSince() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 10))
        let watermark = fixture.log.watermarkEntry
        fixture.writeSynced { log, batch in
            log.setHardState(term: Term(2), vote: .none, into: &batch)
        }
        try fixture.append(entries(from: 4, count: 1, term: 2))
        #expect(fixture.reopened(watermark: watermark).checkResult == .clean)
        // The reverse case: the watermark includes the truncation, but the store lost it.
        let later = fixture.log.watermarkEntry
        fixture.store.crash(.init(tearsLastSynced: true))
        #expect(fixture.reopened(watermark: watermark).checkResult == .clean)
        #expect(
            fixture.reopened(watermark: later).checkResult
                == .durabilityViolation(.endMissing(have: 10, acknowledged: 4))
        )
    }

    @Test("An older term or replica, a different vote and a different last entry are detected")
    func hardState() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 3))
        fixture.writeSynced { log, batch in
            log.setHardState(
                term: Term(4),
                vote: ReplicaID(7),
                replica: ReplicaID(2),
                into: &batch
            )
        }
        let watermark = fixture.log.watermarkEntry
        #expect(fixture.reopened(watermark: watermark).checkResult == .clean)
        var newer = watermark
        newer.hardState.term = Term(5)
        #expect(
            fixture.reopened(watermark: newer).checkResult
                == .durabilityViolation(.termOlder(have: Term(4), acknowledged: Term(5)))
        )
        newer = watermark
        newer.hardState.vote = ReplicaID(8)
        #expect(
            fixture.reopened(watermark: newer).checkResult == .durabilityViolation(.voteDiffers)
        )
        newer = watermark
        newer.hardState.replica = ReplicaID(3)
        #expect(
            fixture.reopened(watermark: newer).checkResult
                == .durabilityViolation(
                    .replicaOlder(have: ReplicaID(2), acknowledged: ReplicaID(3))
                )
        )
        newer = watermark
        newer.chain = Digest(of: [1])
        #expect(
            fixture.reopened(watermark: newer).checkResult == .durabilityViolation(.endDiffers(3))
        )
        // A crash between the log write and the watermark write leaves an older watermark, with no
        // vote yet or a lower term.
        var older = watermark
        older.hardState.vote = .none
        #expect(fixture.reopened(watermark: older).checkResult == .clean)
        older.hardState.term = Term(3)
        older.hardState.vote = ReplicaID(1)
        #expect(fixture.reopened(watermark: older).checkResult == .clean)
        older.hardState.replica = ReplicaID(1)
        older.lastIndex = 100
        #expect(fixture.reopened(watermark: older).checkResult == .clean, "a predecessor's mark")
    }

    @Test(
        "A hard state that is inconsistent with its log is detected without help from the watermark"
    )
    func oldHardState() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 3, term: 2))
        let old = try fixture.store.rows(in: LogFamilies.meta)[0]
        fixture.log.noteCommitted(3)
        try fixture.append(entries(from: 4, count: 1, term: 5))
        let new = try fixture.store.rows(in: LogFamilies.meta)[0]
        func checkResult(with row: (key: [UInt8], value: [UInt8])) throws -> LogCheckResult {
            var batch = WriteBatch()
            batch.put(row.key, row.value, in: LogFamilies.meta)
            try fixture.store.write(batch, sync: true)
            let watermark = DurabilityWatermark(bootEpoch: 1).expectation(for: fixture.partition)
            return fixture.reopened(watermark: watermark).checkResult
        }
        #expect(
            try checkResult(with: old)
                == .durabilityViolation(.termBehindLog(have: Term(2), log: Term(5)))
        )
        fixture.overwrite(4, nil)
        fixture.overwrite(3, nil)
        #expect(
            try checkResult(with: new)
                == .durabilityViolation(.endMissing(have: 2, acknowledged: 3))
        )
    }

    @Test("Trimming the log after the watermark was written is not a violation")
    func trimmedSince() throws {
        var fixture = LogFixture()
        try fixture.append(entries(from: 1, count: 10))
        let watermark = fixture.log.watermarkEntry
        try fixture.append(entries(from: 11, count: 10))
        for through in [9, 10, 11, 20] as [LogIndex] {
            try fixture.writeSynced { log, batch in
                try log.truncatePrefix(through: through, into: &batch)
            }
            #expect(fixture.reopened(watermark: watermark).checkResult == .clean)
        }
    }

    @Test("A watermark is read from either slot, and any flipped bit makes its slot unreadable")
    func codec() throws {
        var watermark = DurabilityWatermark(sequence: 8, bootEpoch: 3)
        for raw in [5, 1, 0xFFFF, 0] as [UInt16] {
            watermark.set(
                WatermarkEntry(
                    partition: PartitionID(raw),
                    hardState: LogHardState(
                        replica: ReplicaID(UInt64(raw)),
                        term: Term(2),
                        vote: ReplicaID(1),
                        cuts: 4
                    ),
                    lastIndex: LogIndex(UInt64(raw) * 3),
                    chain: Digest(of: [1])
                )
            )
        }
        #expect(watermark.entries.map(\.partition.raw) == [0, 1, 5, 0xFFFF])
        let slot = WatermarkCodec.encode(watermark)
        let size = WatermarkCodec.slotCount(partitions: 4)
        #expect(size == 4_096 && slot.count <= size)
        #expect(try WatermarkCodec.decode(slot: slot[...]) == watermark)
        for bit in 0..<slot.count * 8 {
            var changed = slot
            changed[bit / 8] ^= 1 << (bit % 8)
            #expect(throws: DecodeError.self) { try WatermarkCodec.decode(slot: changed[...]) }
        }
        for count in 0..<slot.count {
            #expect(throws: DecodeError.self) { try WatermarkCodec.decode(slot: slot[..<count]) }
        }
        var older = watermark
        older.sequence = 7
        func padded(_ bytes: [UInt8]) -> [UInt8] {
            bytes + [UInt8](repeating: 0, count: size - bytes.count)
        }
        let (new, old) = (padded(slot), padded(WatermarkCodec.encode(older)))
        let torn = Array(new.prefix(100)) + old.dropFirst(100)
        let zeros = [UInt8](repeating: 0, count: size)
        #expect(WatermarkCodec.newest(in: new + old) == watermark)
        #expect(WatermarkCodec.newest(in: old + new) == watermark)
        #expect(WatermarkCodec.newest(in: torn + old) == older)
        #expect(WatermarkCodec.newest(in: old + zeros) == older)
        #expect(WatermarkCodec.newest(in: zeros + zeros) == nil)
        #expect(WatermarkCodec.newest(in: []) == nil)
    }
}
