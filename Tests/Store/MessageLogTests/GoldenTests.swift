import KeyValue
import MessageLog
import Primitives
import Testing

/// Golden rows produced by an independent implementation of `Specs/Reference/Formats`. They must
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
                retention: .compactable,
                clock: HybridTimestamp(0x10003),
                body: Array("passing".utf8)
            ),
        ])
        return fixture
    }

    private func text(_ bytes: [UInt8]?) -> String {
        hexadecimal(bytes ?? [])
    }

    @Test("Permanent, compactable and pruned entries, version 1, match their golden bytes")
    func records() throws {
        let fixture = try fixture()
        #expect(
            text(fixture.row(1))
                == "0100030000000000000002000000000000000100000000000000010002000000"
                + "0479f076abdd19a752db7267bfff2f9022161d120dea919fdaca2ffdfc24ca8c"
                + "96ad2e088dc9820c20201400aa0cd170589b996e8c3fd529c51ebe3735f13efd"
                + "c3006b657074"
        )
        #expect(
            text(fixture.row(2))
                == "0100030000000000000002000000000000000200010000000000010003000000"
                + "0757777d28b11a44a474e1c1dbc080e10f43587ad7b4745184474cf3c75c9e47"
                + "1f990d4b67096d555a67b65824f21938b78c27d6bddfda86bf1166f532dff38d"
                + "5901"
        )
        #expect(fixture.row(2, in: LogFamilies.compactable) == Array("passing".utf8))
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
                == "01000000000000000100000000000000020000000000010002ad2e088dc9820c"
                + "20201400aa0cd170589b996e8c3fd529c51ebe3735f13efdc339ad1101"
        )
    }

    @Test("The envelope, loss notice and watermark, version 1, match their golden bytes")
    func values() throws {
        let envelope = EntryEnvelope.encode(
            retention: .compactable,
            clock: HybridTimestamp(0x10003),
            body: Array("passing".utf8)
        )
        #expect(text(envelope) == "010001000000000001000370617373696e67")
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
                + "00000000000000000002990d4b67096d555a67b65824f21938b78c27d6bddfda"
                + "86bf1166f532dff38d591d7f7dca"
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
