import ChangeFeeds
import GatewayCore
import GatewayTestSupport
import HTTPService
import Homeserver
import KeyValue
import MatrixModel
import MultiRaft
import Primitives
import Projections
import PushDelivery
import Testing

/// Tests of pushers, the delivery of push notifications and the `/notifications` endpoint.
@Suite("Pushers", .timeLimit(.minutes(2)))
struct PusherTests {
    private struct PusherFixture {
        let server: TestServer
        let pushGateway: PushGateway
        let alice: TestUser
        let bob: TestUser
        let room: String
    }

    /// Runs `body` with a room that Alice and Bob share, and a pusher for Alice.
    private func run(_ body: (PusherFixture) async throws -> Void) async throws {
        try await TestServer.run { settings in
            settings.allowsPrivatePushGateways = true
        } _: { server in
            let pushGateway = try await PushGateway()
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            try await alice.post("/pushers/set", pushGateway.pusher())
            let fixture = PusherFixture(
                server: server,
                pushGateway: pushGateway,
                alice: alice,
                bob: bob,
                room: room
            )
            let result: Result<Void, any Error>
            do {
                try await body(fixture)
                result = .success(())
            } catch { result = .failure(error) }
            await pushGateway.stop()
            try result.get()
        }
    }

    @Test("A push contains the event ID but no content, and a read receipt resets the unread count")
    func eventIDOnly() async throws {
        try await run { fixture in
            let pushing = fixture.server.pushing()
            defer { pushing.stop() }
            let event = try await fixture.bob.say("a secret", in: fixture.room)
            let notification = await fixture.pushGateway.next()
            #expect(notification["event_id"]?.string == event)
            #expect(notification["room_id"]?.string == fixture.room)
            #expect(notification["counts"]?["unread"] == 1)
            let device = notification["devices"]?.elements?.first
            #expect(device?["pushkey"] == "key" && device?["app_id"] == "app")
            #expect(device?["data"] == ["format": "event_id_only", "x": 1])
            for name in ["content", "sender", "type", "room_name"] {
                #expect(notification[name] == nil)
            }

            try await fixture.alice.post("/rooms/\(fixture.room)/receipt/m.read/\(event)", "{}")
            let read = await fixture.pushGateway.next()
            #expect(read["event_id"] == nil && read["counts"]?["unread"] == 0)

            // A user's own messages cause no push.
            try await fixture.alice.say("mine", in: fixture.room, transaction: "a")
            let other = try await fixture.alice.createRoom(#"{"preset":"public_chat"}"#)
            let invited = try await fixture.bob.createRoom(#"{"invite":["\#(fixture.alice.id)"]}"#)
            let invitation = await fixture.pushGateway.next()
            #expect(invitation["room_id"]?.string == invited && other != invited)
            #expect(invitation["counts"]?["unread"] == 1)
        }
    }

    @Test("A failed push is retried unless the event was read in the meantime")
    func retries() async throws {
        try await run { fixture in
            let pushing = fixture.server.pushing()
            defer { pushing.stop() }
            let refusal = HTTPResponse(status: 502, json: Array("{}".utf8))
            fixture.pushGateway.holdNextResponse()
            let first = try await fixture.bob.say("one", in: fixture.room, transaction: "1")
            #expect(await fixture.pushGateway.next()["event_id"]?.string == first)
            try await fixture.alice.post("/rooms/\(fixture.room)/receipt/m.read/\(first)", "{}")
            let second = try await fixture.bob.say("two", in: fixture.room, transaction: "2")
            fixture.pushGateway.reply(refusal)
            fixture.pushGateway.releaseResponse(refusal)
            for _ in 0..<2 {
                #expect(await fixture.pushGateway.next()["event_id"]?.string == second)
            }
            #expect(pushing.failures == 2 && pushing.requests >= 3)
        }
    }

    @Test(
        "A push is not repeated after a permanent refusal or any success status",
        arguments: [202, 302, 400, 404, 413]
    )
    func permanentRefusal(status: Int) async throws {
        try await run { fixture in
            let pushing = fixture.server.pushing()
            defer { pushing.stop() }
            fixture.pushGateway.reply(HTTPResponse(status: status, json: Array("{}".utf8)))
            for transaction in ["1", "2"] {
                let event = try await fixture.bob.say(
                    "x",
                    in: fixture.room,
                    transaction: transaction
                )
                #expect(await fixture.pushGateway.next()["event_id"]?.string == event)
            }
        }
    }

    @Test(
        "Every change that removes an unread room lowers the badge",
        arguments: ["redaction", "leave", "ignore", "mute", "declined", "withdrawn", "accepted"]
    )
    func badge(change: String) async throws {
        try await run { fixture in
            let pushing = fixture.server.pushing()
            defer { pushing.stop() }
            let (alice, bob) = (fixture.alice, fixture.bob)
            var room = fixture.room
            if ["declined", "withdrawn", "accepted"].contains(change) {
                room = try await bob.createRoom(#"{"invite":["\#(alice.id)"]}"#)
            } else {
                try await bob.say("x", in: room)
            }
            let first = await fixture.pushGateway.next()
            #expect(first["counts"]?["unread"] == 1)
            let event = try #require(first["event_id"]?.string)
            switch change {
            case "redaction": try await bob.put("/rooms/\(room)/redact/\(event)/r", "{}")
            case "leave", "declined": try await alice.post("/rooms/\(room)/leave")
            case "accepted": try await alice.post("/join/\(room)")
            case "withdrawn":
                try await bob.post("/rooms/\(room)/kick", #"{"user_id":"\#(alice.id)"}"#)
            case "ignore":
                try await alice.put(
                    "/user/\(alice.id)/account_data/m.ignored_user_list",
                    #"{"ignored_users":{"\#(bob.id)":{}}}"#
                )
            default: try await alice.put("/pushrules/global/room/\(room)", #"{"actions":[]}"#)
            }
            let update = await fixture.pushGateway.next()
            #expect(update["event_id"] == nil && update["counts"]?["unread"] == 0)
        }
    }

    @Test("A pusher that cannot be read is reported, and loaded again without losing a push")
    func unreadablePusher() async throws {
        try await run { fixture in
            let event = try await fixture.bob.say("x", in: fixture.room)
            let id = PusherID(app: "app", pushKey: "key").bytes
            let state = fixture.server.state
            var (corruption, repair) = (WriteBatch(), WriteBatch())
            try state.scan(from: [], to: [0xFF], in: .state, reverse: false) { key, value in
                if key.suffix(id.count).elementsEqual(id) {
                    // The last byte belongs to the authentication tag of the encrypted pusher.
                    corruption.put(
                        Array(key),
                        Array(value.dropLast()) + [~value[value.count - 1]],
                        in: .state
                    )
                    repair.put(Array(key), Array(value), in: .state)
                }
                return true
            }
            try #require(corruption.count == 1)
            try state.write(corruption, sync: false)
            let (errors, continuation) = AsyncStream.makeStream(of: Void.self)
            let pushing = fixture.server.pushing(report: { _ in continuation.finish() })
            defer { pushing.stop() }
            for await _ in errors {}
            try state.write(repair, sync: false)
            #expect(await fixture.pushGateway.next()["event_id"]?.string == event)
        }
    }

    @Test(
        "A new push sender resumes after the last push that the gateway acknowledged",
        arguments: [FeatureLevel.lowest, .latest]
    )
    func successor(level: FeatureLevel) async throws {
        try await run { fixture in
            let first = fixture.server.pushing(featureLevel: level)
            let one = try await fixture.bob.say("one", in: fixture.room, transaction: "1")
            #expect(await fixture.pushGateway.next()["event_id"]?.string == one)
            // The next push is sent only after the response to the previous one is handled.
            let two = try await fixture.bob.say("two", in: fixture.room, transaction: "2")
            #expect(await fixture.pushGateway.next()["event_id"]?.string == two)
            let three = try await fixture.bob.say("three", in: fixture.room, transaction: "3")
            #expect(await fixture.pushGateway.next()["event_id"]?.string == three)
            first.stop()
            let missed = try await fixture.bob.say("four", in: fixture.room, transaction: "4")
            let second = fixture.server.pushing()
            defer { second.stop() }
            var notification = await fixture.pushGateway.next()["event_id"]?.string
            // Only the last push may be repeated, because its response may have arrived after the stop.
            if notification == three {
                notification = await fixture.pushGateway.next()["event_id"]?.string
            }
            #expect(notification == missed)
        }
    }

    @Test(
        "A pusher is removed when its gateway rejects the push key or another user registers the key"
    )
    func rejected() async throws {
        try await run { fixture in
            let pushing = fixture.server.pushing()
            defer { pushing.stop() }
            func count(_ user: TestUser) async throws -> Int? {
                try await user.get("/pushers")["pushers"]?.elements?.count
            }
            try await fixture.alice.post("/pushers/set", fixture.pushGateway.pusher(key: "other"))
            #expect(try await count(fixture.alice) == 2)
            try await fixture.bob.post("/pushers/set", fixture.pushGateway.pusher(key: "other"))
            #expect(try await count(fixture.alice) == 1)
            #expect(try await count(fixture.bob) == 1)
            try await fixture.alice.post(
                "/pushers/set",
                fixture.pushGateway.pusher(key: "other", append: true)
            )
            #expect(try await count(fixture.bob) == 1)
            try await fixture.alice.post(
                "/pushers/set",
                #"{"kind":null,"app_id":"app","pushkey":"other"}"#
            )
            #expect(try await count(fixture.alice) == 1)

            let (changes, changed) = AsyncStream.makeStream(of: Void.self)
            let alice = UserID(trusted: fixture.alice.id)
            fixture.server.feed.observeAll {
                for case .user(let user, .pushers) in $0 where user == alice { changed.yield() }
            }
            // The sender's pusher also receives a push, with an unread count of zero.
            let rejection = HTTPResponse(json: Array(#"{"rejected":["key"]}"#.utf8))
            fixture.pushGateway.reply(rejection, rejection)
            try await fixture.bob.say("hello", in: fixture.room, transaction: "1")
            for await _ in changes { break }
            #expect(try await count(fixture.alice) == 0)
            #expect(try await count(fixture.bob) == 1)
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
        try await run { fixture in
            let pushing = fixture.server.pushing()
            defer { pushing.stop() }
            let (alice, pushGateway) = (fixture.alice, fixture.pushGateway)
            let (events, event) = AsyncStream.makeStream(of: String.self)
            fixture.server.feed.observeAll {
                for case .user(UserID(trusted: alice.id), .pushers) in $0 {
                    event.yield("pusher removed")
                }
            }
            var iterator = events.makeAsyncIterator()
            pushGateway.holdNextResponse()
            try await fixture.bob.say("one", in: fixture.room, transaction: "1")
            _ = await pushGateway.next()
            try await fixture.bob.say("two", in: fixture.room, transaction: "2")

            pushGateway.holdNextResponse()
            pushGateway.releaseResponse(rejection(excess: 1))
            Task {
                _ = await pushGateway.next()
                event.yield("second push")
            }
            let first = await iterator.next()
            try #require(first == "second push")

            pushGateway.releaseResponse(rejection(excess: 0))
            let second = await iterator.next()
            #expect(second == "pusher removed")
            #expect(try await alice.get("/pushers")["pushers"] == [])
        }
    }

    @Test("A queued notification is not sent after a logout or the removal of its pusher")
    func endedWhileQueued() async throws {
        try await run { fixture in
            let pushing = fixture.server.pushing()
            defer { pushing.stop() }
            let (alice, bob, witness) = (fixture.alice, fixture.bob, fixture.pushGateway)
            for change in ["logout", "removal"] {
                let (phone, gateway) = (try await alice.secondDevice(), try await PushGateway())
                try await phone.post("/pushers/set", gateway.pusher(key: change))
                gateway.holdNextResponse()
                let before = pushing.requests
                for number in 0..<2 {
                    try await bob.say("x", in: fixture.room, transaction: "\(change)\(number)")
                    _ = await witness.next()
                }
                _ = await gateway.next()
                if change == "logout" {
                    try await phone.post("/logout", "{}")
                } else {
                    let removal = #"{"kind":null,"app_id":"app","pushkey":"removal"}"#
                    try await phone.post("/pushers/set", removal)
                }
                gateway.releaseResponse(HTTPResponse(json: Array("{}".utf8)))
                try await bob.say("x", in: fixture.room, transaction: change)
                _ = await witness.next()
                #expect(pushing.requests - before == 4, "three for the witness, and the held one")
                await gateway.stop()
            }
        }
    }

    @Test("Logging out a device removes its pushers")
    func loggedOut() async throws {
        try await run { fixture in
            let phone = try await fixture.alice.secondDevice()
            try await phone.post("/pushers/set", fixture.pushGateway.pusher(key: "phone"))
            #expect(try await fixture.alice.get("/pushers")["pushers"]?.elements?.count == 2)
            try await phone.post("/logout", "{}")
            #expect(try await fixture.alice.get("/pushers")["pushers"]?.elements?.count == 1)
        }
    }

    @Test(
        "An invalid pusher is rejected",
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

    @Test("/notifications pages through the notifications of all rooms, newest first")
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
                // Events with the same millisecond timestamp would be returned on the same page.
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
