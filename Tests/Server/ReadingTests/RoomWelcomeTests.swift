import Homeserver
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
private let lazy = #"{"room":{"state":{"lazy_load_members":true},"timeline":{"limit":1}}}"#

/// What a room tells all to whom it is new is what each would have read alone.
@Suite("First syncs of many in the same rooms")
struct RoomWelcomeTests {
    private func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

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
        switch Int.random(in: 0..<24, using: &chance) {
        case 0, 1:
            sent.append(
                world.setState(room, who, "m.room.topic", #"{"topic":"\#(sent.count)"}"#)
            )
        case 2: world.member(room, who, "join")
        case 3, 4:
            if let event = sent.randomElement(using: &chance) { world.redact(room, who, event) }
        case 5, 6:
            let type: ByteString = Bool.random(using: &chance) ? "m.read" : "m.read.private"
            if let event = sent.randomElement(using: &chance) {
                world.receipt(room, who, event, type: type)
            }
        case 7:
            message(#"{"body":"hey","m.mentions":{"user_ids":["\#(bob)"]},"msgtype":"m.text"}"#)
        case 8, 9:
            guard let root = sent.first else { break }
            message(
                #"{"body":"in thread","msgtype":"m.text"}"#,
                Relation(kind: "m.thread", eventID: root)
            )
        case 10: message(#"{"body":"quiet","msgtype":"m.notice"}"#)
        case 11:
            world.member(room, people.last!, "leave")
            message(#"{"body":"gone?"}"#)
            world.member(room, people.last!, "join")
        case 12:
            let settings = ["shared", "joined", "invited", "world_readable"]
            let setting = settings.randomElement(using: &chance)!
            let content = #"{"history_visibility":"\#(setting)"}"#
            world.setState(room, alice, "m.room.history_visibility", content)
        case 13:
            let name = Bool.random(using: &chance) ? "" : "A name"
            world.setState(room, alice, "m.room.name", #"{"name":"\#(name)"}"#)
        case 14:
            guard let event = sent.randomElement(using: &chance) else { break }
            let kind = (["m.annotation", "m.reference", "m.replace"] as [ByteString]).randomElement(
                using: &chance
            )!
            message(#"{"body":"related"}"#, Relation(kind: kind, eventID: event))
        default: message(#"{"body":"m\#(sent.count)","msgtype":"m.text"}"#)
        }
    }

    @Test("Everybody is told what the rows alone say", arguments: 0..<6)
    func alike(seed: UInt64) throws {
        var chance = SeededGenerator(seed: seed)
        let world = SyncWorld()
        let people = [
            alice, bob, "@carol:t", "@dave:t", "@erin:t", "@frank:t", "@grace:t", "@heidi:t",
        ]
        world.room(room, by: alice)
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
            nil, lazy, #"{"room":{"state":{"lazy_load_members":true},"timeline":{"limit":4}}}"#,
            #"{"room":{"timeline":{"not_types":["m.room.topic"],"unread_thread_notifications":true}}}"#,
            #"{"room":{"state":{"lazy_load_members":true,"not_types":["m.room.topic"]}}}"#,
        ]
        let readers = people.map { world.user($0) }
        var sent: [EventID] = []
        var (together, apart) = (0, 0)
        for _ in 0..<12 {
            world.clock.withLock {
                $0 = $0.adding(milliseconds: UInt64.random(in: 10..<100, using: &chance))
            }
            for _ in 0..<Int.random(in: 1...6, using: &chance) {
                happen(world, people, &sent, &chance)
            }
            for filter in filters {
                let form = Bool.random(using: &chance) ? StateForm.before : .after
                for reader in readers.shuffled(using: &chance) {
                    let request = SyncRequest(requester: reader, filter: filter, stateForm: form)
                    let other = world.restarted().0
                    var (answer, alone): ([UInt8], [UInt8]) = ([], [])
                    together += try world.reads.during { answer = try world.service.sync(request) }
                    apart += try world.reads.during { alone = try other.sync(request) }
                    #expect(text(answer) == text(alone))
                }
            }
        }
        #expect(together * 2 < apart)
    }

    @Test("Who comes after others reads a fraction of what they did")
    func cheap() throws {
        let world = SyncWorld()
        let people = (0..<40).map { UserID(trusted: "@p\($0):t") }
        world.room(room, by: people[0])
        for person in people.dropFirst() { world.member(room, person, "join") }
        world.send(room, people[0], "hello")
        let readers = people.map { world.user($0) }
        var costs: [Int] = []
        for reader in readers.dropFirst() {
            costs.append(try world.reads.during { _ = try world.sync(reader, filter: lazy) })
        }
        #expect(costs[5...].max()! * 3 < costs[0])
    }

    @Test("What was read for others goes with the key that sealed it")
    func destroyed() throws {
        let world = SyncWorld()
        let people = [alice, bob, "@carol:t", "@dave:t"]
        world.room(room, by: alice)
        for person in people.dropFirst() { world.member(room, person, "join") }
        world.send(room, alice, "secret")
        func told(_ person: UserID) throws -> [String] {
            try world.sync(world.user(person), filter: lazy)
                .joined(room)?.at("timeline", "events").bodies ?? []
        }
        for person in people.dropLast() { #expect(try told(person) == ["secret"]) }
        world.destroyKey(of: alice)
        for person in people { #expect(try told(person) == []) }
    }

    @Test("Who may not see what others were told is not told it")
    func hidden() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        world.setState(
            room,
            alice,
            "m.room.history_visibility",
            #"{"history_visibility":"joined"}"#
        )
        let first: [UserID] = ["@a:t", "@b:t", "@c:t"]
        for person in first { world.member(room, person, "join") }
        world.send(room, alice, "before")
        let late: UserID = "@late:t"
        world.member(room, late, "join")
        world.send(room, alice, "after")
        let filter = #"{"room":{"state":{"lazy_load_members":true},"timeline":{"limit":9}}}"#
        func told(_ person: UserID) throws -> [String] {
            try world.sync(world.user(person), filter: filter)
                .joined(room)?.at("timeline", "events").bodies ?? []
        }
        for person in first { #expect(try told(person).suffix(2) == ["before", "after"]) }
        #expect(try told(late) == ["after"])
    }

    @Test("The room moves on, and nobody is told of the past")
    func moves() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let people = [bob, "@carol:t", "@dave:t"]
        for person in people { world.member(room, person, "join") }
        for round in 0..<3 {
            let topic = world.setState(room, alice, "m.room.topic", #"{"topic":"\#(round)"}"#)
            world.send(room, alice, "m\(round)")
            for person in people {
                let told = try world.sync(world.user(person), filter: lazy).joined(room)
                #expect(told?.at("timeline", "events").bodies == ["m\(round)"])
                #expect(told?.at("state", "events").ids.contains(topic) == true)
            }
            world.redact(room, alice, topic)
            world.send(room, alice, "over")
            for person in people {
                let told = try world.sync(world.user(person), filter: lazy).joined(room)
                let topics = told?.at("state", "events")?.elements.filter {
                    $0["type"]?.string == "m.room.topic"
                }
                #expect(topics?.count == 1)
                #expect(topics?.first?.at("content", "topic") == nil)
            }
        }
    }
}
