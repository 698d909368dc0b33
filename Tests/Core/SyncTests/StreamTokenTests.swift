import MatrixModel
import Primitives
import Sync
import Testing

@Suite("Tokens")
struct StreamTokenTests {
    @Test("A stream token comes back as it was", arguments: [0, 1, 64, 4_000])
    func roundTrip(partitions: Int) {
        let positions = (0..<partitions).map {
            StreamToken.Position(PartitionID(UInt16($0)), LogIndex(UInt64($0) * 77_777))
        }
        let token = StreamToken(
            incarnation: 3,
            account: LogIndex(12),
            positions: positions.reversed(),
            typing: TypingMark([1, .max])
        )
        #expect(StreamToken(token.text) == token)
        #expect(PageToken(token.text) == .stream(token))
        #expect(token.positions == positions)
    }

    @Test("A stream token knows the partitions in it and no others")
    func lookUp() {
        let token = StreamToken(
            incarnation: 1,
            account: LogIndex(5),
            positions: [2, 9, 5].map { .init(PartitionID($0), LogIndex(UInt64($0) + 100)) }
        )
        #expect(token[PartitionID(5)] == LogIndex(105))
        #expect(token[PartitionID(9)] == LogIndex(109))
        #expect(token[PartitionID(3)] == nil)
        #expect(token[PartitionID(10)] == nil)
        #expect(PageToken.stream(token).position(in: PartitionID(2)) == 103 << 10)
    }

    @Test(
        "What no server handed out is refused",
        arguments: [
            "", "s", "p", "s!", "sAA", "sAQ", "p1", "p1.", "p.1", "p1.2.3", "p70000.1", "p-1.1",
            "s72594_4483_1934", "t1-2", "p1.99999999999999999999",
            String(repeating: "s", count: 70_000),
        ]
    )
    func refused(text: String) {
        #expect(PageToken(text) == nil)
    }

    private func text(_ bytes: [UInt8]) -> String {
        var writer = ByteWriter()
        writer.raw(bytes)
        writer.u32(CRC32C.of(bytes))
        return "s" + Base64.encode(writer.bytes, urlSafe: true)
    }

    private func token(typists: [UInt64]) -> StreamToken {
        StreamToken(
            incarnation: 2,
            account: LogIndex(300),
            positions: [
                .init(PartitionID(1), LogIndex(5)), .init(PartitionID(0x0102), LogIndex(128)),
            ],
            typing: TypingMark(typists)
        )
    }

    @Test("A stream token is written and read as it always was")
    func golden() {
        let token = token(typists: [0x2_0000_0104])
        let bytes: [UInt8] = [
            5, 2, 0xAC, 0x02, 2, 0, 1, 5, 1, 2, 0x80, 0x01, 1, 0, 0, 0, 2, 0, 0, 1, 4, 0, 0,
        ]
        #expect(token.text == text(bytes))
        #expect(StreamToken.read(text(bytes)) == .token(token))
    }

    @Test(
        "One says up to where the rooms of a partition were told, where that is not as far as all others"
    )
    func lateRooms() {
        let token = StreamToken(
            incarnation: 2,
            account: LogIndex(300),
            positions: [
                .init(PartitionID(1), LogIndex(5), roomsUntil: LogIndex(299)),
                .init(PartitionID(2), LogIndex(6)),
            ]
        )
        let bytes: [UInt8] = [
            5, 2, 0xAC, 0x02, 2, 0, 1, 5, 0, 2, 6, 0, 1, 0, 1, 0xAB, 0x02, 0,
        ]
        #expect(token.text == text(bytes))
        #expect(StreamToken.read(text(bytes)) == .token(token))
        #expect(token.roomsUntil(PartitionID(1)) == LogIndex(299))
        #expect(token.roomsUntil(PartitionID(2)) == LogIndex(300))
        #expect(StreamToken.read(text(Array(bytes.dropLast(4)) + [3, 0, 0])) == .garbage)
    }

    @Test("One says which of a device's messages it was given")
    func toDevice() {
        var token = token(typists: [])
        token.toDevice = StreamPosition(300)
        #expect(StreamToken.read(token.text) == .token(token))
    }

    @Test("One says up to where others' presence was told, and is of an older version without it")
    func presence() {
        var token = token(typists: [])
        #expect(Base64.decode(token.text.utf8.dropFirst(), urlSafe: true)?.first == 5)
        token.presence = PresenceMark(book: 0x0102_0304, stamp: 300)
        let bytes: [UInt8] = [
            6, 2, 0xAC, 0x02, 2, 0, 1, 5, 1, 2, 0x80, 0x01, 0, 0, 0, 1, 2, 3, 4, 0xAC, 0x02,
        ]
        #expect(token.text == text(bytes))
        #expect(StreamToken.read(text(bytes)) == .token(token))
    }

    @Test("A token of a pre-release version has an unknown version", arguments: UInt8(1)...4)
    func preRelease(version: UInt8) {
        #expect(StreamToken.read(text([version, 1, 2, 3])) == .otherVersion(version))
    }

    @Test("A token of another version is told from what no server handed out")
    func versions() {
        #expect(StreamToken.read(text([7, 1, 2, 3])) == .otherVersion(7))
        #expect(StreamToken.read(text([7])) == .otherVersion(7))
        #expect(StreamToken.read(text([5, 1, 2, 3])) == .garbage)
        #expect(StreamToken.read(text([])) == .garbage)
        #expect(StreamToken.read("s" + Base64.encode([2, 1, 2, 3, 0, 0, 0, 0])) == .garbage)
    }

    @Test("A token with bytes after its end or an impossible index is refused")
    func trailing() {
        let text = StreamToken(
            incarnation: 1,
            account: .zero,
            positions: [.init(PartitionID(1), LogIndex(5))]
        ).text
        #expect(StreamToken(text + "AAAA") == nil)
        let huge = StreamToken(
            incarnation: 1,
            account: .zero,
            positions: [.init(PartitionID(1), LogIndex(1 << 60))]
        ).text
        #expect(StreamToken(huge) == nil)
    }
}
