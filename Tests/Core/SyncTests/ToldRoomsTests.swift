import MatrixModel
import Primitives
import Sync
import TestLiterals
import Testing

@Suite("Positions of sliding syncs")
struct ToldRoomsTests {
    private func way(_ limit: Int, _ state: [(ByteString, ByteString)] = []) -> ToldRooms.Way {
        ToldRooms.Way(
            SlidingWishes.Detail(
                required: RequiredState(state.map { (type: $0.0, stateKey: $0.1) }),
                timelineLimit: limit
            )
        )
    }

    private func position(_ rooms: ToldRooms) -> SlidingPosition {
        SlidingPosition(
            stream: StreamToken(incarnation: 1, account: LogIndex(5), positions: []),
            rooms: rooms,
            user: "@a:t",
            device: "D"
        )
    }

    @Test("A position says of each room how it was told", arguments: UInt64(0)..<40)
    func roundTrip(seed: UInt64) {
        var chance = SeededGenerator(seed: seed)
        let ways: [ToldRooms.Way?] = [
            nil, way(1), way(20), way(1, [("m.room.name", "")]),
            way(1, [("m.room.member", "$LAZY")]),
        ]
        let count = Int.random(in: 0...800, using: &chance)
        let usual = Int.random(in: 0..<5, using: &chance)
        let rooms = (0..<count).map { number in
            let isUsual = Int.random(in: 0..<20, using: &chance) > 0
            return (
                roomID: "!\(seed)-\(number):t" as RoomID,
                way: ways[isUsual ? usual : Int.random(in: 0..<5, using: &chance)]
            )
        }
        let told = position(ToldRooms(rooms))
        let text = told.text
        #expect(SlidingPosition.read(text, by: "@a:t", "D") == .position(told))
        #expect(text.utf8.count < 1_000)
        for room in rooms { #expect(told.rooms[room.roomID] == room.way, "\(room.roomID)") }
    }

    @Test(
        "A position never grows beyond a line; whoever knows too many rooms to name is told some again"
    )
    func tooMany() {
        let rooms = (0..<5_000).map {
            (roomID: "!\($0):t" as RoomID, way: $0 % 2 == 0 ? way(1) : nil)
        }
        let told = position(ToldRooms(rooms))
        #expect(told.text.utf8.count < 8_000)
        for room in rooms where room.way == nil { #expect(told.rooms[room.roomID] == nil) }
        #expect(rooms.filter { told.rooms[$0.roomID] != nil }.count == ToldRooms.namedMax)
    }

    @Test("Required state covers what asks for less")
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
