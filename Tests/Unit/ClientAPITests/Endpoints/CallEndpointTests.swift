import Configuration
import Encryption
import GatewayCore
import GatewayTestSupport
import MatrixModel
import Primitives
import Testing

private let delayedEvents = "/_matrix/client/unstable/org.matrix.msc4140/delayed_events"
private let hourLater = "?org.matrix.msc4140.delay=3600000"

extension TestUser {
    /// Schedules a message with a delay of one hour, and returns its delay ID.
    func schedule(_ text: String, in room: String) async throws -> String {
        let response = try await put(
            "/rooms/\(room)/send/m.room.message/\(text)\(hourLater)",
            #"{"msgtype":"m.text","body":"\#(text)"}"#
        )
        return try #require(response["delay_id"]?.string)
    }

    fileprivate func pending() async throws -> [JSONValue] {
        let list = try await server.ask(
            "GET",
            "/_matrix/client/unstable/org.matrix.msc4140/delayed_events",
            token: token
        ).expect(200)
        return try #require(list["delayed_events"]?.elements)
    }
}

/// Tests of the requests and responses. The integration tests cover timers and failures.
@Suite("Endpoints for calls")
struct CallEndpointTests {
    @Test("The RTC transports are the configured LiveKit service, or an empty list")
    func transports() async throws {
        let path = "/_matrix/client/unstable/org.matrix.msc4143/rtc/transports"
        try await TestServer.run({ $0.calls.livekitServiceURL = "https://calls.test.example" }) {
            server in
            let alice = try await server.user("alice")
            let response = try await server.ask("GET", path, token: alice.token).expect(200)
            let transports = try #require(response["rtc_transports"]?.elements)
            #expect(transports.count == 1)
            #expect(transports.first?["type"] == "livekit")
            #expect(transports.first?["livekit_service_url"] == "https://calls.test.example")
            try await server.ask("GET", path).expect(401, "M_MISSING_TOKEN")
        }
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let response = try await server.ask("GET", path, token: alice.token).expect(200)
            #expect(response["rtc_transports"]?.elements?.isEmpty == true)
        }
    }

    @Test("Only its owner sees a delayed event, and its ID cancels it without an access token")
    func listAndCancel() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom()
            let first = try await alice.schedule("first", in: room)
            let second = try await alice.schedule("second", in: room)
            #expect(try await alice.schedule("first", in: room) == first)
            #expect(try await bob.pending().isEmpty)
            #expect(try await alice.pending().count == 2)

            try await server.ask("POST", "\(delayedEvents)/\(first)/cancel").expect(200)
            let left = try await alice.pending()
            #expect(left.map { $0["delay_id"]?.string } == [second])
            #expect(left.first?["content"]?["body"] == "second")
            #expect(left.first?["delay"]?.integer == 3_600_000)
            #expect(left.first?["state_key"] == nil)

            let path = "\(delayedEvents)/\(second)"
            try await server.ask("POST", path + "/pause").expect(400, "M_INVALID_PARAM")
            try await server.ask("POST", path, #"{"action":"cancel"}"#).expect(200)
            try await server.ask("POST", path + "/restart").expect(409, "M_NOT_FOUND")
        }
    }

    @Test("The scheduling endpoint takes messages and state, which only their owner can look up")
    func dedicatedEndpoint() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom()
            let bodies = [#""delay":90000"#, #""delay_ms":90000,"state_key":"k""#]
            for (index, fields) in bodies.enumerated() {
                let path =
                    "/_matrix/client/unstable/org.matrix.msc4140/rooms/\(room)/delayed_event/a/\(index)"
                let body = #"{\#(fields),"content":{"n":1}}"#
                let first = try await server.ask("PUT", path, body, token: alice.token).expect(200)
                #expect(
                    try await server.ask("PUT", path, body, token: alice.token).expect(200) == first
                )
                let id = try #require(first["delay_id"]?.string)
                let found = try await server.ask(
                    "GET",
                    "\(delayedEvents)/\(id)",
                    token: alice.token
                ).expect(200)
                #expect(found["delay_ms"] == 90_000 && found["content"] == ["n": 1])
                #expect(found["state_key"]?.string == (index == 0 ? nil : "k"))
                try await server.ask("GET", "\(delayedEvents)/\(id)", token: bob.token).expect(404)
                for invalid in [
                    #"{"content":{}}"#, #"{"delay_ms":0,"content":{}}"#, #"{"delay_ms":1}"#,
                ] {
                    try await server.ask("PUT", path, invalid, token: alice.token).expect(400)
                }
            }
            let capabilities = try await alice.get("/capabilities")["capabilities"]
            let limits: JSONValue = ["max_delay_ms": 86_400_000, "max_scheduled": 100]
            #expect(capabilities?["org.matrix.msc4140.delayed_events"] == limits)
        }
    }

    @Test("An event that its room refuses stays scheduled, and can be sent later")
    func refusedSend() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            let path = "\(delayedEvents)/\(try await bob.schedule("a", in: room))/send"
            let levels = "/rooms/\(room)/state/m.room.power_levels"
            try await alice.put(levels, #"{"events_default":50}"#)
            try await server.ask("POST", path).expect(403, "M_FORBIDDEN")
            #expect(try await bob.pending().count == 1)
            try await alice.put(levels, "{}")
            try await server.ask("POST", path).expect(200)
            let last = try await bob.get("/rooms/\(room)/messages?dir=b&limit=2")["chunk"]?.elements
            #expect(last?.map { $0["type"]?.string } == ["m.room.message", "m.room.power_levels"])
        }
    }

    @Test("The server keys and the stored event are not enough to compute a delay ID")
    func forgery() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let genuine = try await alice.schedule("a", in: try await alice.createRoom())
            let bytes = try #require(Base64.decode(genuine, urlSafe: true))
            let key = server.gateway.node.tokenKey.expanded(for: .delayID)
            let content = Array(bytes.dropLast(16))
            var guessed = content
            guessed[content.count - 1] ^= 1
            // Version 1 ends after the user ID, with its length, and the event's number.
            var downgraded = Array(content.prefix(alice.id.utf8.count + 10))
            downgraded[0] = 1
            for (fields, status) in [(content, 200), (guessed, 404), (downgraded, 404)] {
                let mac = Array(Cipher.hmacSHA256(key: key, fields).prefix(16))
                let id = Base64.encode(fields + mac, urlSafe: true)
                #expect(
                    try await server.ask("POST", "\(delayedEvents)/\(id)/restart").status == status
                )
            }
        }
    }

    @Test("A delay that the server does not understand is rejected, and nothing is sent")
    func invalidDelay() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom()
            let queries = ["delay=", "delay=-1", "delay=1.5", "delay=soon", "parent_delay_id=a"]
            try await server.settle()
            let before = try server.rows()
            for path in ["send/m.test/t", "state/m.test", "state/m.test/key"] {
                for query in queries {
                    try await alice.ask(
                        "PUT",
                        "/rooms/\(room)/\(path)?org.matrix.msc4140.\(query)",
                        "{}"
                    ).expect(400, "M_INVALID_PARAM")
                }
            }
            #expect(try server.rows() == before)
        }
    }

    @Test("Guessed delay IDs are limited by address, and genuine IDs by their owner")
    func rateLimit() async throws {
        try await TestServer.run {
            $0.rates[.other] = GatewaySettings.Rate(perSecond: 0.001, burst: 30)
        } _: { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let ofAlice = try await alice.schedule("a", in: try await alice.createRoom())
            let ofBob = try await bob.schedule("b", in: try await bob.createRoom())
            func statuses(of id: String) async throws -> [Int] {
                var statuses: [Int] = []
                while statuses.count <= 30, statuses.last != 429 {
                    let response = try await server.ask("POST", "\(delayedEvents)/\(id)/restart")
                    statuses.append(response.status)
                }
                return statuses
            }
            #expect(try await statuses(of: "guess").suffix(2) == [404, 429])
            for id in [ofAlice, ofBob] {
                #expect(try await statuses(of: id) == Array(repeating: 200, count: 30) + [429])
            }
            // The holder of an ID cannot exhaust the limit of the owner's own requests.
            #expect(try await alice.pending().count == 1)
        }
    }
}
