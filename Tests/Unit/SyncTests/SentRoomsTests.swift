import MatrixModel
import Primitives
import Sync
import TestLiterals
import Testing

/// Tests the room configuration and required state that a sliding sync position records.
@Suite("Sliding sync positions")
struct SentRoomsTests {
    private func way(
        _ limit: Int,
        _ state: [(ByteString, ByteString)] = []
    ) -> SentRooms.SentConfiguration {
        SentRooms.SentConfiguration(
            SlidingSyncParameters.Detail(
                required: RequiredState(state.map { (type: $0.0, stateKey: $0.1) }),
                timelineLimit: limit
            )
        )
    }

    private func position(_ rooms: SentRooms) -> SlidingPosition {
        SlidingPosition(
            stream: StreamToken(timelineNumber: 1, account: LogIndex(5), positions: []),
            rooms: rooms,
            user: "@a:t",
            device: "D"
        )
    }

    @Test(
        "A position stores the configuration with which each room was sent",
        arguments: UInt64(0)..<40
    )
    func roundTrip(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        let configurations: [SentRooms.SentConfiguration?] = [
            nil, way(1), way(20), way(1, [("m.room.name", "")]),
            way(1, [("m.room.member", "$LAZY")]),
        ]
        let count = Int.random(in: 0...800, using: &generator)
        let usual = Int.random(in: 0..<5, using: &generator)
        let rooms = (0..<count).map { number in
            let isUsual = Int.random(in: 0..<20, using: &generator) > 0
            return (
                roomID: "!\(seed)-\(number):t" as RoomID,
                way: configurations[isUsual ? usual : Int.random(in: 0..<5, using: &generator)]
            )
        }
        let sent = position(SentRooms(rooms))
        let text = sent.text
        #expect(SlidingPosition.read(text, by: "@a:t", "D") == .position(sent))
        #expect(text.utf8.count < 1_000)
        for room in rooms { #expect(sent.rooms[room.roomID] == room.way, "\(room.roomID)") }
    }

    @Test(
        "A position stays below 8,000 bytes by omitting excess rooms, which are then sent again"
    )
    func tooMany() {
        let rooms = (0..<5_000).map {
            (roomID: "!\($0):t" as RoomID, way: $0 % 2 == 0 ? way(1) : nil)
        }
        let sent = position(SentRooms(rooms))
        #expect(sent.text.utf8.count < 8_000)
        for room in rooms where room.way == nil { #expect(sent.rooms[room.roomID] == nil) }
        #expect(rooms.filter { sent.rooms[$0.roomID] != nil }.count == SentRooms.exceptionsMax)
    }

    @Test("Required state covers any request for a subset of it")
    func covers() {
        func state(_ pairs: (ByteString, ByteString)...) -> RequiredState {
            RequiredState(pairs.map { (type: $0.0, stateKey: $0.1) })
        }
        let some = state(("a", ""), ("b", "*"), ("m.room.member", "$LAZY"))
        #expect(some.covers(state(("b", "x"))) && some.covers(some) && some.covers(.nothing))
        #expect(!some.covers(state(("a", "x"))) && !some.covers(state(("a", "*"))))
        #expect(!state(("a", "")).covers(some) && state(("*", "*")).covers(state(("a", "*"))))
        let union = RequiredState(unionOf: [some, state(("a", "x"))])
        #expect(union.covers(state(("a", "x"), ("a", ""))))
        #expect(some.wants("m.room.member", "@b:t", by: "@a:t"))
        #expect(!some.names("m.room.member", "@b:t", by: "@a:t"))
        #expect(state(("m.room.member", "$ME")).names("m.room.member", "@a:t", by: "@a:t"))
    }
}
