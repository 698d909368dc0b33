import MatrixModel
import Primitives
import Queries
import Sync
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests of `state_after` in `/sync` responses (MSC4222).
@Suite("State after the timeline")
struct StateAfterTests {
    @Test(
        "`state_after` has the state at the end of the timeline, under the requested field name",
        arguments: [
            (StateForm.after, "state_after"),
            (.afterByProposal, "org.matrix.msc4222.state_after"),
        ]
    )
    func names(_ form: StateForm, _ name: String) throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.setState(room, alice, "m.room.name", #"{"name":"one"}"#)
        let first = try world.sync(user, state: form)
        world.setState(room, alice, "m.room.name", #"{"name":"two"}"#)
        world.send(room, alice, "m")
        for response in [
            try world.sync(user, state: form),
            try world.sync(user, since: first.nextBatch, state: form),
        ] {
            let section = try #require(response.joined(room))
            #expect(section["state"] == nil)
            let names = section.at(name, "events")?.elements.filter {
                $0["type"]?.string == "m.room.name"
            }
            #expect(names?.map { $0.at("content", "name")?.string } == ["two"])
        }
    }

    @Test(
        "Clients with the same filter but different state forms each receive their own form"
    )
    func twoForms() throws {
        let world = SyncWorld()
        let users = [world.user(alice), world.user(bob), world.user("@carol:t")]
        world.room(room, by: alice)
        for user in users.dropFirst() { world.member(room, user.userID, "join") }
        var tokens = try users.map { try world.sync($0).nextBatch }
        for _ in 0..<3 {
            world.send(room, alice, "m")
            for (index, form) in [StateForm.before, .after, .afterByProposal].enumerated() {
                let response = try world.sync(users[index], since: tokens[index], state: form)
                let section = try #require(response.joined(room))
                #expect(section.at("timeline", "events").bodies == ["m"])
                #expect((section["state"] != nil) == (form == .before))
                #expect((section["state_after"] != nil) == (form == .after))
                tokens[index] = response.nextBatch
            }
        }
    }

    @Test("`state_after` reports a kick or a ban, even to a user who was only invited")
    func leaving() throws {
        let world = SyncWorld()
        let user = world.user(bob)
        world.room(room, by: alice)
        world.member(room, bob, "invite", by: alice)
        var since = try world.sync(user, state: .after).nextBatch
        func membership() throws -> [String?]? {
            let response = try world.sync(user, since: since, state: .after)
            since = response.nextBatch
            return response.at("rooms", "leave", room, "state_after", "events")?.elements
                .filter { $0["state_key"]?.string == bob.raw }
                .map { $0.at("content", "membership")?.string }
        }
        world.member(room, bob, "leave", by: alice)
        #expect(try membership() == ["leave"])
        world.member(room, bob, "join")
        #expect(try membership() == nil)
        world.member(room, bob, "leave", by: alice)
        #expect(try membership() == ["leave"])
        world.member(room, bob, "ban", by: alice)
        #expect(try membership() == ["ban"])
    }

    @Test(
        "`state` and `state_after` accumulate to the same room state over random histories",
        arguments: 1...12 as ClosedRange<UInt64>
    )
    func histories(_ seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let isLazy = seed % 3 == 0
        let filter =
            #"{"room":{"timeline":{"limit":\#(1 + seed % 5)\#(seed % 4 == 1 ? #","types":["m.room.message"]"# : "")},"#
            + #""state":{"lazy_load_members":\#(isLazy)}}}"#
        var known: [StateForm: [String: String]] = [.before: [:], .after: [:]]
        var since: [StateForm: String] = [:]
        for step in 0..<60 {
            for _ in 0..<random.next(upTo: 4) { change(world, step, &random) }
            for form in [StateForm.before, .after] where random.next(upTo: 3) > 0 || step == 59 {
                let response = try world.sync(user, since: since[form], filter: filter, state: form)
                since[form] = response.nextBatch
                let section = response.joined(room)
                let part = form == .after ? "state_after" : "state"
                var events = section?.at(part, "events").map { Array($0.elements) } ?? []
                if form == .before {
                    events += section?.at("timeline", "events").map { Array($0.elements) } ?? []
                }
                for event in events {
                    guard let key = event["state_key"]?.string else { continue }
                    known[form]![event["type"]!.string! + " " + key] = event["event_id"]!.string!
                }
            }
        }
        let all = try world.sync(user, state: .after).joined(room)?.at("state_after", "events")
        var state: [String: String] = [:]
        for event in try #require(all).elements {
            state[event["type"]!.string! + " " + event["state_key"]!.string!] = event["event_id"]!
                .string!
        }
        for (form, known) in known {
            if isLazy {
                // With lazy loading some members are unknown, but no known state is out of date.
                #expect(known.allSatisfy { state[$0.key] == $0.value }, "\(form)")
                #expect(state.keys.allSatisfy { known[$0] != nil || $0.hasPrefix("m.room.member") })
            } else {
                #expect(known == state, "\(form)")
            }
        }
    }

    private func change(_ world: SyncWorld, _ step: Int, _ random: inout SeededGenerator) {
        let others = (0..<6).map { UserID(trusted: "@u\($0):t") }
        let other = others[random.next(upTo: others.count)]
        switch random.next(upTo: 6) {
        case 0: world.member(room, other, ["join", "leave", "invite"][random.next(upTo: 3)])
        case 1: world.setState(room, alice, "m.room.topic", #"{"topic":"\#(step)"}"#)
        case 2: world.member(room, alice, "join")
        default:
            world.user(other)
            world.send(room, other, "\(step)")
        }
    }
}

extension SeededGenerator {
    /// Returns a random integer in `0..<end`.
    mutating func next(upTo end: Int) -> Int { Int(next() % UInt64(end)) }
}
