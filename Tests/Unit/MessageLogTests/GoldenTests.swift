import KeyValue
import MessageLog
import Primitives
import Testing

/// Golden rows produced by an independent implementation of `Specs/Formats`. They must
/// never change; a new format version gets its own golden rows.
@Suite("Golden rows of the log")
struct GoldenTests {
    private func fixture() throws -> LogFixture {
        var fixture = LogFixture()
        fixture.writeSynced { log, batch in
            log.setHardState(
                term: Term(2),
                vote: ReplicaID(9),
                replica: ReplicaID(4),
                into: &batch
            )
            // The commit index is persisted with the next append.
            log.noteCommitted(1)
        }
        try fixture.append([
            LogEntry(
                term: Term(2),
                index: 1,
                clock: HybridTimestamp(0x10002),
                body: Array("kept".utf8)
            ),
            LogEntry(
                term: Term(2),
                index: 2,
                clock: HybridTimestamp(0x10003),
                body: Array("passing".utf8)
            ),
        ])
        return fixture
    }

    private func text(_ bytes: [UInt8]?) -> String {
        hexadecimal(bytes ?? [])
    }

    @Test("Records, version 2, match their golden bytes")
    func records() throws {
        let fixture = try fixture()
        #expect(
            text(fixture.row(1))
                == "0200030000000000000002000000000000000100000000000001000200000004"
                + "79f076abdd19a752db7267bfff2f9022161d120dea919fdaca2ffdfc24ca8c96"
                + "1dea6d62f7a9d0b8b5c7a1fec28096358193ab8b6be84891cc4732763cfb9f86"
                + "6b657074"
        )
        #expect(
            text(fixture.row(2))
                == "0200030000000000000002000000000000000200000000000001000300000007"
                + "57777d28b11a44a474e1c1dbc080e10f43587ad7b4745184474cf3c75c9e471f"
                + "3b179bb766f83d326c97c86add02b9dbecb73750c18744f9aad1823b555cc6d5"
                + "70617373696e67"
        )
    }

    @Test("The metadata rows (hard state version 2, others version 1) match their golden bytes")
    func meta() throws {
        var fixture = try fixture()
        try fixture.writeSynced { log, batch in try log.truncatePrefix(through: 1, into: &batch) }
        let rows = try fixture.store.rows(in: LogFamilies.meta)
        #expect(rows.map(\.key) == [[0, 3, 1], [0, 3, 2]])
        #expect(
            text(rows.first?.value)
                == "0200000000000000040000000000000002000000000000000900000000000000"
                + "00000000000000000120f001be"
        )
        #expect(
            text(rows.last?.value)
                == "010000000000000001000000000000000200000000000100021dea6d62f7a9d0"
                + "b8b5c7a1fec28096358193ab8b6be84891cc4732763cfb9f86a92b1161"
        )
    }

    @Test("The envelope (version 2), loss notice and watermark match their golden bytes")
    func values() throws {
        let envelope = EntryEnvelope.encode(
            clock: HybridTimestamp(0x10003),
            body: Array("passing".utf8)
        )
        #expect(text(envelope) == "0200000000000001000370617373696e67")
        let notice = LossNotice(first: 5, last: 6, reason: "rot")
        #expect(text(notice.encoded) == "010000000000000005000000000000000603726f74")
        let watermark = DurabilityWatermark(
            sequence: 5,
            bootEpoch: 2,
            entries: [try fixture().log.watermarkEntry]
        )
        #expect(
            text(WatermarkCodec.encode(watermark))
                == "57424c4d41524b3100000000000000050000000000000002000000010000004a"
                + "0003000000000000000400000000000000020000000000000009000000000000"
                + "000000000000000000023b179bb766f83d326c97c86add02b9dbecb73750c187"
                + "44f9aad1823b555cc6d5cae42920"
        )
    }

    @Test("The clock floor, version 1, matches its golden bytes and belongs to no partition")
    func clockFloor() throws {
        let fixture = LogFixture()
        #expect(try ClockFloor.stored(in: fixture.store) == .zero)
        var batch = WriteBatch()
        let floor = HybridTimestamp(0x18bc_fe56_8000_0002)
        ClockFloor.put(floor, into: &batch)
        try fixture.store.write(batch, sync: true)
        let rows = try fixture.store.rows(in: LogFamilies.meta)
        #expect(rows.map(\.key) == [[1]])
        #expect(text(rows.first?.value) == "0118bcfe5680000002f3316a90")
        #expect(try ClockFloor.stored(in: fixture.store) == floor)
        #expect(try MessageLog.partitions(in: fixture.store) == [])
    }
}
