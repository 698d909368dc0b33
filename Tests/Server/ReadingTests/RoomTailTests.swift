import Homeserver
import Keyspace
import MatrixModel
import Primitives
import Reading
import Sync
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
/// Of the same partition: what is said there moves everybody's place in it.
private let neighbour = PartitionMap(count: 4).neighbour(of: room)

/// What a room's readers share is what each would have read alone.
@Suite("Shared events of a room")
struct RoomTailTests {
    /// Does one thing that may happen in a room.
    private func happen(
        _ world: SyncWorld,
        _ people: [UserID],
        _ sent: inout [EventID],
        _ chance: inout SeededGenerator
    ) {
        let who = people.randomElement(using: &chance)!
        func message(_ content: String, _ relation: Relation? = nil) {
            let event = world.draft(
                room,
                who,
                "m.room.message",
                content,
                relation: relation,
                device: "D\(who.raw.dropFirst().prefix(1))",
                transaction: "t\(sent.count)"
            )
            world.append(event, to: room)
            sent.append(event.eventID)
        }
        switch Int.random(in: 0..<22, using: &chance) {
        case 0: world.setState(room, who, "m.room.topic", #"{"topic":"\#(sent.count)"}"#)
        case 1: world.member(room, who, "join")
        case 2: if let event = sent.randomElement(using: &chance) { world.redact(room, who, event) }
        case 3:
            if let event = sent.randomElement(using: &chance) { world.receipt(room, who, event) }
        case 4:
            message(#"{"body":"hey","m.mentions":{"user_ids":["\#(bob)"]},"msgtype":"m.text"}"#)
        case 5:
            guard let root = sent.first else { break }
            message(
                #"{"body":"in thread","msgtype":"m.text"}"#,
                Relation(kind: "m.thread", eventID: root)
            )
        case 6:
            // The second kind is too long to be shared.
            let words = Int.random(in: 1...2, using: &chance) * 5_000
            message(#"{"body":"\#(String(repeating: "long", count: words))"}"#)
        case 7: message(#"{"body":"quiet","msgtype":"m.notice"}"#)
        case 8:
            world.member(room, people.last!, "leave")
            message(#"{"body":"gone?"}"#)
            world.member(room, people.last!, "join")
        case 9:
            guard let event = sent.randomElement(using: &chance) else { break }
            let kind = (["m.annotation", "m.reference"] as [ByteString]).randomElement(
                using: &chance
            )!
            message(#"{"body":"related"}"#, Relation(kind: kind, eventID: event))
        case 10...12: world.send(neighbour, alice, "elsewhere")
        default: message(#"{"body":"m\#(sent.count)","msgtype":"m.text"}"#)
        }
    }

    @Test("Everybody is told what the rows alone say", arguments: 0..<4)
    func alike(seed: UInt64) throws {
        var chance = SeededGenerator(seed: seed)
        let world = SyncWorld()
        let people = [alice, bob, "@carol:t", "@dave:t", "@erin:t"]
        world.room(room, by: alice)
        world.room(neighbour, by: alice)
        for person in people.dropFirst() { world.member(room, person, "join") }
        world.setAccountData(
            "@carol:t",
            "m.ignored_user_list",
            #"{"ignored_users":{"\#(alice)":{}}}"#
        )
        world.setAccountData(
            "@dave:t",
            "m.push_rules",
            #"{"global":{"sender":[{"rule_id":"\#(bob)","actions":[],"enabled":true}]}}"#
        )
        let filters = [
            nil, #"{"room":{"state":{"lazy_load_members":true}}}"#,
            #"{"room":{"timeline":{"limit":3}}}"#,
            #"{"room":{"timeline":{"not_types":["m.room.topic"],"unread_thread_notifications":true}}}"#,
            #"{"room":{"ephemeral":{"types":[]}}}"#,
        ]
        let readers = (0..<20).map { (world.user(people[$0 % 5]), filters[$0 / 4]) }
        var since: [String?] = try readers.map { try world.sync($0, filter: $1).nextBatch }
        var sent: [EventID] = []
        for _ in 0..<30 {
            // What was written for others is too old then.
            world.clock.withLock {
                $0 = $0.adding(milliseconds: UInt64.random(in: 10..<100, using: &chance))
            }
            for _ in 0..<Int.random(in: 1...4, using: &chance) {
                happen(world, people, &sent, &chance)
            }
            for (number, (user, filter)) in readers.enumerated() where chance.next() % 3 > 0 {
                let request = SyncRequest(requester: user, since: since[number], filter: filter)
                let answer = try world.service.sync(request)
                let alone = try world.restarted().0.sync(request)
                #expect(
                    String(decoding: answer, as: UTF8.self)
                        == String(decoding: alone, as: UTF8.self)
                )
                since[number] = try JSONDocument(parsing: answer).root.nextBatch
            }
        }
    }

    @Test("Who was told of a room before reads what was said since, and nothing else")
    func oneRead() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        world.room(neighbour, by: alice)
        let reader = world.user(bob)
        world.member(room, bob, "join")
        let slides = SlidingRequest(
            try SlidingWishes(
                parsing: JSONDocument(
                    parsing: Array(
                        #"{"lists":{"all":{"ranges":[[0,9]],"timeline_limit":9}}}"#.utf8
                    )
                ).root
            )
        )
        func sync(_ since: String?) throws -> (next: String?, rooms: JSONView?) {
            let answer = try world.sync(reader, since: since)
            return (answer.nextBatch, answer.at("rooms", "join"))
        }
        func slide(_ position: String?) throws -> (next: String?, rooms: JSONView?) {
            let request = SyncRequest(requester: reader, position: position, slides)
            let answer = try JSONDocument(parsing: world.service.sync(request)).root
            return (answer["pos"]?.string, answer["rooms"])
        }
        for ask in [sync, slide] {
            var place = try ask(nil).next
            for text in ["one", "two", "three"] {
                world.send(room, alice, text)
                var answer = (next: place, rooms: JSONView?.none)
                let reads = try world.reads.during { answer = try ask(place) }
                place = answer.next
                let told = answer.rooms?.at(room)?["timeline"]
                #expect((told?["events"] ?? told).bodies == [text])
                // Who comes for the first time is let in.
                if text != "one" { #expect(reads == 1) }
                world.send(neighbour, alice, "elsewhere")
                place = try ask(place).next
            }
        }
    }

    @Test(
        "An event too long to be shared is told, and so is what follows",
        arguments: [true, false]
    )
    func long(isState: Bool) throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let reader = world.user(bob)
        world.member(room, bob, "join")
        var place = try world.sync(reader).nextBatch
        let long = String(repeating: "x", count: 40_000)
        for text in ["one", long, "two", "three"] {
            if isState, text == long {
                world.setState(room, alice, "m.room.topic", #"{"topic":"\#(long)"}"#)
            } else {
                world.send(room, alice, text)
            }
            let answer = try world.sync(reader, since: place)
            place = answer.nextBatch
            let told = answer.at("rooms", "join")?.at(room)?["timeline"]
            #expect((told?["events"]).ids.count == 1)
        }
    }

    @Test("What many clients ask for in the same words is read once")
    func sameWishes() throws {
        let world = SyncWorld()
        let root = try JSONDocument(parsing: Array(#"{"conn_id":"a"}"#.utf8)).root
        var readings = 0
        func ask(_ body: String) throws -> SlidingRequest {
            try world.service.sliding(Array(body.utf8)) { () throws(MatrixError) in
                readings += 1
                return try SlidingWishes(parsing: root)
            }
        }
        #expect(try ask("a") === ask("a"))
        #expect(readings == 1)
        _ = try ask("b")
        #expect(readings == 2)
        // Nor may anybody have the server remember megabytes of it.
        #expect(try !ask(String(repeating: " ", count: 5_000)).isUsual)
    }

    @Test("What was read for others goes with the key that sealed it")
    func destroyed() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let readers = [world.user(alice), world.user(bob)]
        world.member(room, bob, "join")
        let since = try readers.map { try world.sync($0).nextBatch }
        world.send(room, alice, "secret")
        let first = try world.sync(readers[0], since: since[0])
        #expect(first.joined(room)?.at("timeline", "events").bodies == ["secret"])
        world.destroyKey(of: alice)
        let second = try world.sync(readers[1], since: since[1])
        #expect(second.joined(room)?.at("timeline", "events").ids.count == 1)
        #expect(second.joined(room)?.at("timeline", "events").bodies == [])
    }
}

extension PartitionMap {
    func neighbour(of room: RoomID) -> RoomID {
        (0...).lazy.map { RoomID(trusted: "!n\($0):t") }.first {
            partition(of: $0) == partition(of: room)
        }!
    }
}
