import ChangeFeeds
import GatewayCore
import GatewayTestSupport
import HTTPService
import Homeserver
import MatrixModel
import MultiRaft
import Pushing
import Testing

@Suite("Pushers", .timeLimit(.minutes(2)))
struct PusherTests {
    private struct World {
        let server: TestServer
        let outside: PushGateway
        let alice: TestUser
        let bob: TestUser
        let room: String
    }

    /// alice has an app with a pusher, and talks with bob.
    private func run(_ body: (World) async throws -> Void) async throws {
        try await TestServer.run { settings in
            settings.hasGatewaysInside = true
        } _: { server in
            let outside = try await PushGateway()
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            try await alice.post("/pushers/set", outside.pusher())
            let world = World(server: server, outside: outside, alice: alice, bob: bob, room: room)
            let result: Result<Void, any Error>
            do {
                try await body(world)
                result = .success(())
            } catch { result = .failure(error) }
            await outside.stop()
            try result.get()
        }
    }

    @Test("An app is told that something happened, not what; reading takes the number back")
    func story() async throws {
        try await run { world in
            let pushing = world.server.pushing()
            defer { pushing.stop() }
            let event = try await world.bob.say("a secret", in: world.room)
            let told = await world.outside.next()
            #expect(told["event_id"]?.string == event)
            #expect(told["room_id"]?.string == world.room)
            #expect(told["counts"]?["unread"] == 1)
            let device = told["devices"]?.elements?.first
            #expect(device?["pushkey"] == "key" && device?["app_id"] == "app")
            #expect(device?["data"] == ["format": "event_id_only", "x": 1])
            for name in ["content", "sender", "type", "room_name"] { #expect(told[name] == nil) }

            try await world.alice.post("/rooms/\(world.room)/receipt/m.read/\(event)", "{}")
            let read = await world.outside.next()
            #expect(read["event_id"] == nil && read["counts"]?["unread"] == 0)

            // Nobody is told of what they said themselves.
            try await world.alice.say("mine", in: world.room, transaction: "a")
            let other = try await world.alice.createRoom(#"{"preset":"public_chat"}"#)
            let invited = try await world.bob.createRoom(#"{"invite":["\#(world.alice.id)"]}"#)
            let invitation = await world.outside.next()
            #expect(invitation["room_id"]?.string == invited && other != invited)
            #expect(invitation["counts"]?["unread"] == 1)
        }
    }

    @Test("What no gateway took is told again, unless it was read meanwhile")
    func retries() async throws {
        try await run { world in
            let pushing = world.server.pushing()
            defer { pushing.stop() }
            let refusal = HTTPResponse(status: 502, json: Array("{}".utf8))
            world.outside.waitWithAnswer()
            let first = try await world.bob.say("one", in: world.room, transaction: "1")
            #expect(await world.outside.next()["event_id"]?.string == first)
            try await world.alice.post("/rooms/\(world.room)/receipt/m.read/\(first)", "{}")
            let second = try await world.bob.say("two", in: world.room, transaction: "2")
            world.outside.answer(refusal)
            world.outside.answerLast(refusal)
            for _ in 0..<2 {
                #expect(await world.outside.next()["event_id"]?.string == second)
            }
            #expect(pushing.failures == 2 && pushing.requests >= 3)
        }
    }

    @Test("Whoever pushes next goes on where the one before was answered")
    func successor() async throws {
        try await run { world in
            let first = world.server.pushing()
            let one = try await world.bob.say("one", in: world.room, transaction: "1")
            #expect(await world.outside.next()["event_id"]?.string == one)
            // The next is sent once the answer to this one is recorded.
            let two = try await world.bob.say("two", in: world.room, transaction: "2")
            #expect(await world.outside.next()["event_id"]?.string == two)
            let three = try await world.bob.say("three", in: world.room, transaction: "3")
            #expect(await world.outside.next()["event_id"]?.string == three)
            first.stop()
            let missed = try await world.bob.say("four", in: world.room, transaction: "4")
            let second = world.server.pushing()
            defer { second.stop() }
            var told = await world.outside.next()["event_id"]?.string
            // At most the last, whose record may have been under way.
            if told == three { told = await world.outside.next()["event_id"]?.string }
            #expect(told == missed)
        }
    }

    @Test("A push key that its gateway rejects is forgotten, and so is one that changes hands")
    func rejected() async throws {
        try await run { world in
            let pushing = world.server.pushing()
            defer { pushing.stop() }
            func count(_ user: TestUser) async throws -> Int? {
                try await user.get("/pushers")["pushers"]?.elements?.count
            }
            try await world.alice.post("/pushers/set", world.outside.pusher(key: "other"))
            #expect(try await count(world.alice) == 2)
            try await world.bob.post("/pushers/set", world.outside.pusher(key: "other"))
            #expect(try await count(world.alice) == 1)
            #expect(try await count(world.bob) == 1)
            try await world.alice.post(
                "/pushers/set",
                world.outside.pusher(key: "other", append: true)
            )
            #expect(try await count(world.bob) == 1)
            try await world.alice.post(
                "/pushers/set",
                #"{"kind":null,"app_id":"app","pushkey":"other"}"#
            )
            #expect(try await count(world.alice) == 1)

            let (changes, changed) = AsyncStream.makeStream(of: Void.self)
            let alice = UserID(trusted: world.alice.id)
            world.server.feed.hearAll {
                for case .user(let user, .pushers) in $0 where user == alice { changed.yield() }
            }
            // The app of who speaks is told as well that nothing is unread.
            let rejection = HTTPResponse(json: Array(#"{"rejected":["key"]}"#.utf8))
            world.outside.answer(rejection, rejection)
            try await world.bob.say("hello", in: world.room, transaction: "1")
            for await _ in changes { break }
            #expect(try await count(world.alice) == 0)
            #expect(try await count(world.bob) == 1)
        }
    }

    @Test(
        "A gateway's response is ignored if it exceeds the limits for untrusted JSON",
        arguments: ["depth", "combining marks"]
    )
    func responseLimits(limit: String) async throws {
        func rejection(excess: Int) -> HTTPResponse {
            // The enclosing object is the first of 64 levels.
            let padding =
                limit == "depth"
                ? String(repeating: "[", count: 63 + excess)
                    + String(repeating: "]", count: 63 + excess)
                : "\"x" + String(repeating: "\u{301}", count: 30 + excess) + "\""
            return HTTPResponse(json: Array(#"{"rejected":["key"],"x":\#(padding)}"#.utf8))
        }
        try await run { world in
            let pushing = world.server.pushing()
            defer { pushing.stop() }
            let (alice, outside) = (world.alice, world.outside)
            let (events, event) = AsyncStream.makeStream(of: String.self)
            world.server.feed.hearAll {
                for case .user(UserID(trusted: alice.id), .pushers) in $0 {
                    event.yield("pusher removed")
                }
            }
            var iterator = events.makeAsyncIterator()
            outside.waitWithAnswer()
            try await world.bob.say("one", in: world.room, transaction: "1")
            _ = await outside.next()
            try await world.bob.say("two", in: world.room, transaction: "2")

            outside.waitWithAnswer()
            outside.answerLast(rejection(excess: 1))
            Task {
                _ = await outside.next()
                event.yield("second push")
            }
            let first = await iterator.next()
            try #require(first == "second push")

            outside.answerLast(rejection(excess: 0))
            let second = await iterator.next()
            #expect(second == "pusher removed")
            #expect(try await alice.get("/pushers")["pushers"] == [])
        }
    }

    @Test("A device that is logged out is silent")
    func loggedOut() async throws {
        try await run { world in
            let phone = try await world.alice.secondDevice()
            try await phone.post("/pushers/set", world.outside.pusher(key: "phone"))
            #expect(try await world.alice.get("/pushers")["pushers"]?.elements?.count == 2)
            try await phone.post("/logout", "{}")
            #expect(try await world.alice.get("/pushers")["pushers"]?.elements?.count == 1)
        }
    }

    @Test(
        "A pusher that makes no sense is refused",
        arguments: [
            (#""kind":"email""#, "M_INVALID_PARAM"), (#""kind":"http""#, "M_MISSING_PARAM"),
            (
                #""kind":"http","app_display_name":"A","device_display_name":"D","lang":"en","#
                    + #""data":{"url":"https://h/elsewhere"}"#,
                "M_INVALID_PARAM"
            ),
            (
                #""kind":"http","app_display_name":"A","device_display_name":"D","lang":"en","#
                    + #""data":{"url":"http://h/_matrix/push/v1/notify"}"#,
                "M_INVALID_PARAM"
            ),
        ]
    )
    func refused(fields: String, code: String) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            try await alice.ask(
                "POST",
                "/pushers/set",
                #"{"app_id":"a","pushkey":"k",\#(fields)}"#
            ).expect(400, code)
            try await alice.ask("POST", "/pushers/set", #"{"app_id":"a","pushkey":"k"}"#)
                .expect(400, "M_MISSING_PARAM")
        }
    }

    @Test("Notifications are listed over all rooms, the latest first, in pages")
    func notifications() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            var rooms: [String] = []
            for _ in 0..<2 {
                rooms.append(try await alice.createRoom(#"{"preset":"public_chat"}"#))
                try await bob.post("/join/\(rooms.last ?? "")")
            }
            var events: [String] = []
            for number in 0..<6 {
                let room = rooms[number % 2]
                events.insert(try await bob.say("x", in: room, transaction: "\(number)"), at: 0)
                try await alice.say("y", in: rooms[0], transaction: "\(number)")
                // Events of one millisecond come on one page.
                try await Task.sleep(for: .milliseconds(2))
            }
            try await alice.post("/rooms/\(rooms[1])/receipt/m.read/\(events[0])", "{}")
            var seen: [JSONValue] = []
            var path = "/notifications?limit=2"
            var pages = 0
            while true {
                let page = try await alice.get(path)
                seen += page["notifications"]?.elements ?? []
                pages += 1
                guard let next = page["next_token"]?.string, pages < 20 else { break }
                path = "/notifications?limit=2&from=" + next
            }
            #expect(seen.map { $0["event"]?["event_id"]?.string } == events)
            #expect(seen.first?["actions"]?.elements?.first == "notify")
            #expect(seen.allSatisfy { $0["read"] == true })
            #expect(try await alice.get("/notifications?only=highlight")["notifications"] == [])
            try await alice.ask("GET", "/notifications?from=x").expect(400, "M_INVALID_PARAM")
        }
    }
}
