import Accounts
import GatewayCore
import GatewayTestSupport
import Homeserver
import Identity
import MatrixModel
import MultiRaft
import Reading
import Testing

/// What one device sees of the server's notices.
private struct Reader {
    var user: TestUser
    /// Where it began.
    let start: String
    private var since: String
    private var heard = 0
    private var known: Set<String> = []
    private(set) var rooms: Set<String> = []
    /// Of all syncs, in their order.
    private(set) var texts: [String] = []

    /// Begins now.
    init(_ user: TestUser) async throws {
        self.user = user
        start = try #require(try await user.get("/sync")["next_batch"]?.string)
        since = start
    }

    /// The next notice, whenever it comes.
    mutating func next(_ sourceLocation: SourceLocation = #_sourceLocation) async throws -> String {
        for _ in 0..<20 where texts.count == heard {
            let answer = try await user.get("/sync?since=\(since)&timeout=5000")
            since = answer["next_batch"]?.string ?? since
            for room in answer["rooms"]?["join"]?.members ?? [] {
                for event in room.value["timeline"]?["events"]?.elements ?? []
                where event["sender"] == "@Notices:test.example"
                    && event["type"] == "m.room.message"
                    // Whoever comes back to the room is told again what was said there.
                    && known.insert(event["event_id"]?.string ?? "").inserted
                {
                    texts.append(event["content"]?["body"]?.string ?? "")
                    rooms.insert(room.key)
                }
            }
        }
        let text = texts.count > heard ? texts[heard] : nil
        heard += 1
        return try #require(text, sourceLocation: sourceLocation)
    }

    /// What the room's state says, as the device may read it at any time.
    func state(_ type: String) async throws -> TestResponse {
        try await user.ask("GET", "/rooms/\(try #require(rooms.first))/state/\(type)")
    }
}

@Suite("Notices of the server", .timeLimit(.minutes(5)))
struct NoticeTests {
    private func login(
        _ name: String,
        at server: TestServer,
        _ more: String = "",
        fields: [String] = []
    ) async throws -> TestUser {
        let answer = try await server.ask(
            "POST",
            "/_matrix/client/v3/login",
            #"{"type":"m.login.password","user":"\#(name)","password":"secret-\#(name)"\#(more)}"#,
            fields: fields
        ).expect(200)
        return TestUser(
            server: server,
            id: "@\(name):test.example",
            token: try #require(answer["access_token"]?.string)
        )
    }

    private func run(_ body: (TestServer) async throws -> Void) async throws {
        try await TestServer.run({ $0.tellsPeople = true }, body)
    }

    @Test("Whoever is logged in hears of a new device, in a room where only the server speaks")
    func device() async throws {
        try await TestServer.run {
            $0.tellsPeople = true
            $0.newRoomEncryption = .all
        } _: { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            var reader = try await Reader(alice)
            let name = #","initial_device_display_name":"Phone\nof \u202ealice""#
            _ = try await login("alice", at: server, name)
            let text = try await reader.next()
            let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
            #expect(lines.first == "A new device signed in to your account: “Phoneof alice”.")
            #expect(text.contains("\nIP address: 127.0.0.1\n") && text.contains("(UTC)"))
            #expect(
                text.hasSuffix(": http://localhost:8008/_matrix/client/unstable/warbler/account")
            )
            // What somebody sees who was away meanwhile.
            let all = try await alice.get("/sync?since=\(reader.start)")["rooms"]?["join"]?.members
            #expect(all?.count == 1)
            let news = try #require(all?.first?.value)
            #expect(news["unread_notifications"]?["highlight_count"] == 1)
            let tags = news["account_data"]?["events"]?.elements?.first {
                $0["type"] == "m.tag"
            }
            #expect(tags?["content"]?["tags"] == ["m.server_notice": [:]])
            #expect(
                try await reader.state("m.room.name").expect(200)
                    == ["name": "Server notices (test.example)"]
            )
            try await reader.state("m.room.encryption").expect(404)

            let room = "/rooms/\(try #require(reader.rooms.first))"
            try await alice.ask("PUT", room + "/send/m.room.message/1", #"{"body":"x"}"#).expect(
                403
            )
            try await alice.ask("PUT", room + "/state/m.room.topic", #"{"topic":"x"}"#).expect(403)
            try await alice.ask("POST", room + "/invite", #"{"user_id":"\#(bob.id)"}"#).expect(403)
            try await bob.ask("POST", room + "/join").expect(403)
            try await bob.ask("GET", room + "/state").expect(403)
        }
    }

    @Test(
        "Who leaves the room is back with the next notice, which all logins bring but those of known devices"
    )
    func again() async throws {
        try await run { server in
            let alice = try await server.user("alice")
            // Nobody else is there to be told.
            try await alice.post(
                "/account/password",
                #"{"auth":{"type":"m.login.password","user":"alice","password":"secret-alice"},"#
                    + #""new_password":"secret-alice","logout_devices":false}"#
            )
            var reader = try await Reader(alice)
            _ = try await login("alice", at: server, #","device_id":"PHONE""#)
            _ = try await login("alice", at: server, #","device_id":"PHONE""#)
            #expect(try await reader.next().hasPrefix("A new device"))
            let room = try #require(reader.rooms.first)
            try await alice.post("/rooms/\(room)/leave")
            #expect(try await alice.get("/joined_rooms")["joined_rooms"] == [])
            try await alice.post(
                "/account/password",
                #"{"auth":{"type":"m.login.password","user":"alice","password":"secret-alice"},"#
                    + #""new_password":"another secret"}"#
            )
            #expect(
                try await reader.next().hasPrefix("Your password was changed.\n")
            )
            #expect(reader.rooms == [room])
            #expect(try await alice.get("/joined_rooms")["joined_rooms"] == [.string(room)])
            let told = try await alice.get("/rooms/\(room)/messages?dir=b&limit=100")["chunk"]?
                .elements?.filter { $0["type"] == "m.room.message" }
            #expect(told?.count == 2)
        }
    }

    @Test("An app that logs in by the login page is a new device as well")
    func oauth() async throws {
        try await run { server in
            let alice = try await server.user("alice")
            var reader = try await Reader(alice)
            let app = try await OAuthApp(at: server)
            var browser = Browser(server)
            let code = try await browser.letIn(app, "alice")
            try await app.tokens(for: code).expect(200)
            #expect(try await reader.next().contains(": “Pigeon”.\n"))
        }
    }

    @Test("People read it in the language of their apps, else in that of the login")
    func languages() async throws {
        try await run { server in
            var reader = try await Reader(try await server.user("alice"))
            let chinese = ["Accept-Language: zh-CN,en;q=0.5"]
            _ = try await login("alice", at: server, fields: chinese)
            #expect(try await reader.next().hasPrefix("有新设备登录了您的账户。\n时间："))
            reader = try await Reader(try await server.user("bob"))
            try await reader.user.post(
                "/pushers/set",
                #"{"kind":"http","app_id":"a","pushkey":"k","app_display_name":"A","lang":"de-CH","#
                    + #""device_display_name":"P","data":{"url":"https://push.example/_matrix/push/v1/notify"}}"#
            )
            _ = try await login("bob", at: server, fields: chinese)
            #expect(try await reader.next().hasPrefix("Ein neues Gerät"))
            let name = try await reader.state("m.room.name").expect(200)["name"]
            #expect(name == "Serverhinweise (test.example)")
        }
    }

    @Test("A bot that logs in again and again is told of it once in a while, with how often")
    func bot() async throws {
        try await TestServer.run {
            $0.tellsPeople = true
            $0.noticesApartMilliseconds = 2_000
        } _: { server in
            var reader = try await Reader(try await server.user("alice"))
            for _ in 0..<10 { _ = try await login("alice", at: server) }
            var count = 0
            while count < 10 {
                let line = try await reader.next().split(separator: "\n")[1]
                count +=
                    line.firstMatch(of: #/This happened (\d+) times/#).flatMap { Int($0.1) } ?? 1
            }
            #expect(count == 10 && reader.texts.count < 10)
        }
    }

    @Test("The server's account is nobody's: it is not found, invited, logged in to or closed")
    func speaker() async throws {
        try await run { server in
            var alice = try await server.user("alice")
            let accounts = AccountAdministration(server.accounts)
            var reader = try await Reader(alice)
            _ = try await accounts.resetPassword(of: "alice", to: "secret-alice")
            alice = try await login("alice", at: server)
            reader.user = alice
            let text = try await reader.next()
            let headline =
                "An administrator reset your password and removed your two-factor authentication"
            #expect(text.hasPrefix(headline + " methods.\n"))
            #expect(!text.contains("IP address"))

            let speaker = "@Notices:test.example"
            #expect(try await accounts.list().map(\.isSpeaker) == [true, false])
            for name in [speaker, "notices"] {
                let found = try await alice.post(
                    "/user_directory/search",
                    #"{"search_term":"\#(name)"}"#
                )
                #expect(found["results"] == [])
            }
            let room = try await alice.createRoom()
            let invitation = #"{"user_id":"\#(speaker)"}"#
            try await alice.ask("POST", "/rooms/\(room)/invite", invitation).expect(404)
            try await alice.ask("POST", "/createRoom", #"{"invite":["\#(speaker)"]}"#).expect(404)
            try await alice.ask(
                "PUT",
                "/rooms/\(room)/state/m.room.member/\(speaker)",
                #"{"membership":"invite"}"#
            ).expect(404)
            await #expect(throws: MatrixError.self) {
                try await accounts.resetPassword(of: speaker, to: "another secret")
            }
            await #expect(throws: MatrixError.self) {
                try await accounts.deactivate(speaker, erase: true)
            }
            await #expect(throws: MatrixError.self) {
                try await accounts.create(speaker, password: "another secret")
            }
            // That name is free, and somebody else's.
            let other = try await server.user("Notices")
            #expect(other.id == "@notices:test.example")
        }
    }

    @Test("Where an operator destroyed what was said there, the server goes on in another room")
    func shredded() async throws {
        try await run { server in
            let alice = try await server.user("alice")
            var reader = try await Reader(alice)
            _ = try await login("alice", at: server)
            _ = try await reader.next()
            let room = try #require(reader.rooms.first)
            try await RoomAdministration(server.gateway).shred(RoomID(trusted: room))
            _ = try await AccountAdministration(server.accounts)
                .resetPassword(of: "alice", to: "secret-alice")
            reader.user = try await login("alice", at: server)
            _ = try await reader.next()
            #expect(reader.rooms.count == 2)
        }
    }

    @Test("With an account, what the server told it is erased")
    func erased() async throws {
        try await run { server in
            let alice = try await server.user("alice")
            var reader = try await Reader(alice)
            _ = try await login("alice", at: server)
            _ = try await reader.next()
            let room = RoomID(trusted: try #require(reader.rooms.first))
            let view = try await server.gateway.reading.latest([room])
            let known = try view.room(room)
            let key = try #require(known?.keyID)
            _ = try await AccountAdministration(server.accounts).deactivate("alice", erase: true)
            #expect(isDestroyed(key, at: server))
        }
    }

    private func isDestroyed(_ key: UInt64, at server: TestServer) -> Bool {
        if case .destroyed = server.node.keys.key(key) { true } else { false }
    }

    @Test("Three nodes that have something to say at once say it in one room")
    func cluster() async throws {
        try await TestCluster.run({ $0.tellsPeople = true }) { cluster in
            let alice = try await cluster.servers[0].user("alice")
            var reader = try await Reader(alice)
            try await withThrowingTaskGroup(of: Void.self) { group in
                for server in cluster.servers {
                    group.addTask { _ = try await login("alice", at: server) }
                }
                try await group.waitForAll()
            }
            while reader.texts.count < 3 { _ = try await reader.next() }
            #expect(reader.rooms.count == 1)
            let rooms = try await alice.get("/joined_rooms")["joined_rooms"]
            #expect(rooms == .array(reader.rooms.map { .string($0) }))
        }
    }

    @Test("A node that loses the others after a login tells of it when they are back")
    func outOfTouch() async throws {
        try await TestCluster.run {
            $0.tellsPeople = true
            // By then its first attempt is given up.
            $0.accountContact.lostMilliseconds = $0.deadlineMilliseconds + 1_000
        } _: { cluster in
            let alice = try await cluster.servers[1].user("alice")
            var reader = try await Reader(alice)
            let phone = try await login("alice", at: cluster.servers[0])
            cluster.cutOff(0)
            while try await phone.ask("GET", "/account/whoami").status != 503 {}
            cluster.cutOff(nil)
            #expect(try await reader.next().hasPrefix("A new device"))
        }
    }
}
