import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests of how a room's leader validates and indexes relations between events.
@Suite("Relations")
struct RelationTests {
    private static let room = RandomRoom.roomID
    private static let owner = RandomRoom.users[0]

    private func leader() throws -> Leader {
        var leader = try Leader(seed: 3)
        #expect(try leader.run(.createRoom(RandomRoom.creation(.v11))).facts != nil)
        return leader
    }

    private func event(
        _ type: ByteString = "m.room.message",
        _ kind: ByteString? = nil,
        _ target: EventID = "",
        key: String = "",
        redacts: EventID? = nil
    ) -> Command.Action {
        let relation = kind.map { Relation(kind: $0, eventID: target) }
        let relates =
            #""m.relates_to":{"event_id":"\#(target)","key":"\#(key)","rel_type":"\#(kind ?? "")"}"#
        return .sendEvent(
            SendEvent(
                roomID: Self.room,
                sender: Self.owner,
                senderKeyID: RandomRoom.keyID(Self.owner),
                draft: EventIntent(
                    type: type,
                    content: Array((relation == nil ? "{}" : "{\(relates)}").utf8),
                    relation: relation,
                    redacts: redacts
                )
            )
        )
    }

    private func eventID(_ decision: Decision) throws -> EventID {
        guard case .append(_, .event(let id)) = decision else {
            throw Refused(decision: "\(decision)")
        }
        return id
    }

    private struct Refused: Error { let decision: String }

    @Test("A duplicate reaction is rejected unless the first was redacted")
    func annotations() throws {
        var leader = try leader()
        let target = try eventID(leader.run(event()).decision)
        func react(_ key: String, _ type: ByteString = "m.reaction") -> Command.Action {
            event(type, "m.annotation", target, key: key)
        }
        let first = try eventID(leader.run(react("+1")).decision)
        #expect(try leader.run(react("+1")).rejection?.code == .duplicateAnnotation)
        _ = try eventID(leader.run(react("-1")).decision)
        _ = try eventID(leader.run(react("+1", "org.example.vote")).decision)
        _ = try eventID(leader.run(event("m.room.redaction", redacts: first)).decision)
        _ = try eventID(leader.run(react("+1")).decision)
        #expect(try leader.run(react("+1")).rejection?.code == .duplicateAnnotation)
    }

    @Test("The duplicate reaction check includes in-flight reactions and redactions")
    func inFlight() throws {
        var leader = try leader()
        let target = try eventID(leader.run(event()).decision)
        let reaction = event("m.reaction", "m.annotation", target, key: "+1")
        let first = try eventID(leader.decide(reaction))
        guard case .rejected(let rejection) = try leader.decide(reaction) else {
            Issue.record("it was taken twice")
            return
        }
        #expect(rejection.code == .duplicateAnnotation)
        _ = try eventID(leader.decide(event("m.room.redaction", redacts: first)))
        _ = try eventID(leader.decide(reaction))
    }

    @Test("A stored reaction can be sent again while its redaction is in flight")
    func redactionInFlight() throws {
        var leader = try leader()
        let target = try eventID(leader.run(event()).decision)
        let reaction = event("m.reaction", "m.annotation", target, key: "+1")
        let first = try eventID(leader.run(reaction).decision)
        _ = try eventID(leader.decide(event("m.room.redaction", redacts: first)))
        _ = try eventID(leader.decide(reaction))
    }

    @Test("A thread root must not itself relate to another event")
    func threads() throws {
        var leader = try leader()
        let root = try eventID(leader.run(event()).decision)
        let reply = try eventID(leader.run(event("m.room.message", "m.thread", root)).decision)
        let rejection = try leader.run(event("m.room.message", "m.thread", reply)).rejection
        #expect(rejection?.code == .unknown && rejection?.status == 400)
        _ = try eventID(leader.run(event("m.room.message", "m.thread", root)).decision)
        _ = try eventID(leader.run(event("m.room.message", "m.thread", "$elsewhere")).decision)
    }

    @Test("A thread stays correctly linked when an event at any position is redacted")
    func order() throws {
        var leader = try leader()
        let root = try eventID(leader.run(event()).decision)
        var replies: [EventID] = []
        for _ in 0..<5 {
            replies.append(
                try eventID(leader.run(event("m.room.message", "m.thread", root)).decision)
            )
        }
        let room = try #require(try leader.reader.room(Self.room))
        func place(_ eventID: EventID) throws -> StreamPosition {
            try #require(try leader.reader.location(of: eventID)).position
        }
        func check(_ expected: [EventID]) throws {
            let keys = leader.reader.keys
            let summary = try leader.reader[keys.summary(room.number, place(root))]
            #expect(summary?.threaded ?? 0 == UInt64(expected.count))
            #expect(try summary?.latest == expected.last.map(place))
            var (seen, next) = ([EventID](), summary?.latest ?? .zero)
            var after = StreamPosition.zero
            while next > .zero {
                let row = try #require(
                    try leader.reader[keys.relation(room.number, place(root), next)]
                )
                #expect(row.next == after)
                seen.insert(row.eventID, at: 0)
                (after, next) = (next, row.previous)
            }
            #expect(seen == expected)
            var threads: [StreamPosition: UInt64] = [:]
            try leader.reader.rows(keys.threads(room.number)) { key, row in
                threads[StreamPosition(key.u64() ?? 0)] = row.value
                return true
            }
            let begins = try place(root).raw
            let latest = try expected.suffix(1).map { (try place($0), begins) }
            #expect(threads == Dictionary(uniqueKeysWithValues: latest))
        }
        try check(replies)
        for place in [2, 3, 0, 1, 0] {
            let gone = replies.remove(at: place)
            _ = try eventID(leader.run(event("m.room.redaction", redacts: gone)).decision)
            try check(replies)
        }
    }
}
