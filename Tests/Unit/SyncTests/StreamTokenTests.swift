import MatrixModel
import Primitives
import Sync
import Testing

/// Tests the contents, versions and golden bytes of sync tokens, and the rejection of bad tokens.
@Suite("Sync tokens")
struct StreamTokenTests {
    @Test("A sync token survives a round trip through its text form", arguments: [0, 1, 64, 4_000])
    func roundTrip(partitions: Int) {
        let positions = (0..<partitions).map {
            StreamToken.Position(PartitionID(UInt16($0)), LogIndex(UInt64($0) * 77_777))
        }
        let token = StreamToken(
            timelineNumber: 3,
            account: LogIndex(12),
            positions: positions.reversed(),
            typing: TypingCursor([1, .max])
        )
        #expect(StreamToken(token.text) == token)
        #expect(PageToken(token.text) == .stream(token))
        #expect(token.positions == positions)
    }

    @Test("A sync token returns positions only for the partitions that it contains")
    func lookUp() {
        let token = StreamToken(
            timelineNumber: 1,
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
        "Malformed pagination tokens are rejected",
        arguments: [
            "", "s", "p", "s!", "sAA", "sAQ", "p1", "p1.", "p.1", "p1.2.3.4", "p70000.1", "p-1.1",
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
            timelineNumber: 2,
            account: LogIndex(300),
            positions: [
                .init(PartitionID(1), LogIndex(5)), .init(PartitionID(0x0102), LogIndex(128)),
            ],
            typing: TypingCursor(typists)
        )
    }

    @Test("A sync token encodes to and decodes from its golden bytes")
    func golden() {
        let token = token(typists: [0x2_0000_0104])
        let bytes: [UInt8] = [
            5, 2, 0xAC, 0x02, 2, 0, 1, 5, 1, 2, 0x80, 0x01, 1, 0, 0, 0, 2, 0, 0, 1, 4, 0, 0,
        ]
        #expect(token.text == text(bytes))
        #expect(StreamToken.read(text(bytes)) == .token(token))
    }

    @Test(
        "A sync token stores a separate account position for a partition whose rooms lag behind the others"
    )
    func lateRooms() {
        let token = StreamToken(
            timelineNumber: 2,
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
        #expect(StreamToken.read(text(Array(bytes.dropLast(4)) + [3, 0, 0])) == .invalid)
    }

    @Test("A sync token stores the position of the last to-device message")
    func toDevice() {
        var token = token(typists: [])
        token.toDevice = StreamPosition(300)
        #expect(StreamToken.read(token.text) == .token(token))
    }

    @Test("A sync token stores the presence cursor, and uses the older version without one")
    func presence() {
        var token = token(typists: [])
        #expect(Base64.decode(token.text.utf8.dropFirst(), urlSafe: true)?.first == 5)
        token.presence = PresenceCursor(tableID: 0x0102_0304, timestamp: 300)
        let bytes: [UInt8] = [
            6, 2, 0xAC, 0x02, 2, 0, 1, 5, 1, 2, 0x80, 0x01, 0, 0, 0, 1, 2, 3, 4, 0xAC, 0x02,
        ]
        #expect(token.text == text(bytes))
        #expect(StreamToken.read(text(bytes)) == .token(token))
    }

    @Test("A sync token with an issue time encodes to and decodes from its golden bytes")
    func issueTime() {
        var token = StreamToken(timelineNumber: 2, account: LogIndex(3), positions: [])
        token.issuedAt = WallTime(milliseconds: 300)
        let bytes: [UInt8] = [7, 2, 3, 0, 0, 0, 0, 0xAC, 0x02]
        #expect(token.text == text(bytes) && StreamToken(text(bytes)) == token)
        token.presence = PresenceCursor(tableID: 4, timestamp: 5)
        let both: [UInt8] = [8, 2, 3, 0, 0, 0, 0, 0, 0, 0, 4, 5, 0xAC, 0x02]
        #expect(token.text == text(both) && StreamToken(text(both)) == token)
    }

    @Test("Tokens with a recovery number encode to and decode from their golden forms")
    func recoveryNumbers() {
        var token = StreamToken(timelineNumber: 2, account: LogIndex(3), positions: [])
        token.recoveries = [PartitionID(7): 4]
        let bytes: [UInt8] = [9, 2, 3, 0, 0, 0, 0, 1, 0, 7, 4]
        #expect(token.text == text(bytes) && StreamToken(text(bytes)) == token)
        let page = PageToken.before(PartitionID(1), position: 2, recovery: 3)
        #expect(page.text == "p1.2.3" && PageToken("p1.2.3") == page)
        let inbox = InboxToken(timelineNumber: 1, position: StreamPosition(2), recovery: 3)
        #expect(inbox.text == "1.2.3" && InboxToken("1.2.3", timelineNumber: 1) == inbox)
    }

    @Test("A token of a pre-release version has an unknown version", arguments: UInt8(1)...4)
    func preRelease(version: UInt8) {
        #expect(StreamToken.read(text([version, 1, 2, 3])) == .otherVersion(version))
    }

    @Test("A token of an unknown version is distinguished from a malformed token")
    func versions() {
        #expect(StreamToken.read(text([13, 1, 2, 3])) == .otherVersion(13))
        #expect(StreamToken.read(text([13])) == .otherVersion(13))
        #expect(StreamToken.read(text([5, 1, 2, 3])) == .invalid)
        #expect(StreamToken.read(text([])) == .invalid)
        #expect(StreamToken.read("s" + Base64.encode([2, 1, 2, 3, 0, 0, 0, 0])) == .invalid)
    }

    @Test("A token with trailing bytes or an impossible index is rejected")
    func trailing() {
        let text = StreamToken(
            timelineNumber: 1,
            account: .zero,
            positions: [.init(PartitionID(1), LogIndex(5))]
        ).text
        #expect(StreamToken(text + "AAAA") == nil)
        let huge = StreamToken(
            timelineNumber: 1,
            account: .zero,
            positions: [.init(PartitionID(1), LogIndex(1 << 60))]
        ).text
        #expect(StreamToken(huge) == nil)
    }
}
