import Encryption
import GatewayCore
import GatewayTestSupport
import Homeserver
import Identity
import KeyValue
import Keyspace
import MatrixModel
import MultiRaft
import Platform
import Primitives
import Reading
import TestLiterals
import Testing

/// What somebody was given who asked for a refresh token.
private struct Given: Sendable {
    let user: TestUser
    let refresh: String
    let milliseconds: Int64

    /// At whichever server it is asked.
    func renew(at server: TestServer? = nil) async throws -> TestResponse {
        try await (server ?? user.server).ask(
            "POST",
            "/_matrix/client/v3/refresh",
            #"{"refresh_token":"\#(refresh)"}"#
        )
    }

    func renewed(at server: TestServer? = nil) async throws -> Given {
        Given(try await renew(at: server).expect(200), of: user)
    }

    var isIn: Bool {
        get async throws { try await user.ask("GET", "/account/whoami").status == 200 }
    }

    init(_ answer: JSONValue, of user: TestUser) {
        self.user = TestUser(
            server: user.server,
            id: user.id,
            token: answer["access_token"]?.string ?? ""
        )
        refresh = answer["refresh_token"]?.string ?? ""
        milliseconds = answer["expires_in_ms"]?.integer ?? 0
    }

    /// The same as it will be when its access token has ended.
    var afterItsEnd: Given {
        let tokens = RenewableTokens(key: user.server.gateway.node.tokenKey)
        guard let token = tokens.read(user.token, .ending) else { return self }
        return renumbered(token.renewal, endsAt: WallTime.now)
    }

    /// As if it had been renewed so often.
    func renumbered(_ renewal: UInt64, endsAt: WallTime) -> Given {
        let tokens = RenewableTokens(key: user.server.gateway.node.tokenKey)
        guard let token = tokens.read(user.token, .ending) else { return self }
        func mint(_ kind: AccessToken.Kind, _ endsAt: WallTime) -> JSONValue {
            .string(
                tokens.mint(
                    kind,
                    token.partition,
                    secret: token.secret,
                    renewal: renewal,
                    endsAt: endsAt
                )
            )
        }
        let answer: JSONValue = [
            "access_token": mint(.ending, endsAt), "refresh_token": mint(.refresh, 0),
        ]
        return Given(answer, of: user)
    }
}

extension TestUser {
    private var name: Substring { id.dropFirst().prefix { $0 != ":" } }

    fileprivate func auth(_ password: String? = nil) -> String {
        let password = password ?? "secret-\(name)"
        return #"{"type":"m.login.password","user":"\#(name)","password":"\#(password)"}"#
    }

    fileprivate func login(device: String, more: String = "") async throws -> JSONValue {
        try await server.ask(
            "POST",
            "/_matrix/client/v3/login",
            #"{"device_id":"\#(device)"\#(more),"# + auth().dropFirst()
        ).expect(200)
    }

    fileprivate func renewing(device: String) async throws -> Given {
        Given(try await login(device: device, more: #","refresh_token":true"#), of: self)
    }
}

@Suite("Refresh tokens")
struct RefreshTests {
    private let soft = JSONValue.bool(true)

    @Test("Who asks for a refresh token gets one, and an access token that ends; nobody else does")
    func asked() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            for more in ["", #","refresh_token":false"#] {
                let plain = try await alice.login(device: "POT", more: more)
                #expect(plain["refresh_token"] == nil)
                #expect(plain["expires_in_ms"] == nil)
            }
            let given = try await alice.renewing(device: "POT")
            #expect(given.milliseconds == 3_600_000)
            #expect(try await given.isIn)
            #expect(try await given.user.device == "POT")

            let path = "/_matrix/client/v1/login/get_token"
            let body = #"{"auth":\#(alice.auth())}"#
            let token = try await server.ask("POST", path, body, token: given.user.token)
                .expect(200)["login_token"]?.string
            let byToken = try await server.ask(
                "POST",
                "/_matrix/client/v3/login",
                #"{"type":"m.login.token","token":"\#(token ?? "")","refresh_token":true}"#
            ).expect(200)
            #expect(try await Given(byToken, of: alice).renewed().isIn)
        }
    }

    @Test("Whoever registers may ask for one as well, in the first request or the last")
    func registered() async throws {
        try await TestServer.run { server in
            func register(_ body: String) async throws -> TestResponse {
                try await server.ask("POST", "/_matrix/client/v3/register", body)
            }
            let wanted = #""username":"alice","password":"long-enough","refresh_token":true"#
            let asked = try await register("{\(wanted)}").expect(401)
            let session = asked["session"]?.string ?? ""
            let last = #"{"auth":{"type":"m.login.dummy","session":"\#(session)"}}"#
            let answers = [
                try await register(last).expect(200), try await register(last).expect(200),
            ]
            let nobody = TestUser(server: server, id: "@alice:test.example", token: "")
            let given = answers.map { Given($0, of: nobody) }
            #expect(!given[0].refresh.isEmpty)
            #expect(given[0].refresh == given[1].refresh)
            for one in given { #expect(try await one.isIn) }
            #expect(try await given[1].renewed().isIn)
        }
    }

    @Test(
        "A refresh token holds until the next but one is used, one token or the other; then it ends the login",
        arguments: 0..<3
    )
    func void(place: Int) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            for isAccessTokenUsed in [true, false] {
                let first = try await alice.renewing(device: "POT")
                // The answer was lost, twice.
                let lost = [try await first.renewed(), try await first.renewed()]
                let second = try await first.renewed()
                #expect(Set((lost + [second]).map(\.refresh)).count == 3)
                if isAccessTokenUsed {
                    #expect(try await second.isIn)
                } else {
                    _ = try await second.renewed()
                }
                // An app and its notifications renew each for itself, and both go on.
                let other = try await first.renewed()
                #expect(try await other.isIn)
                let last = try await second.renewed()
                #expect(try await last.isIn)
                _ = try await other.renewed()
                let old = [first, lost[0], second][place]
                // Requests under way come through.
                #expect(try await old.isIn)
                #expect(try await last.renewed().isIn)
                // Only a copy of the login can bring it.
                let refused = try await old.renew().expect(401, "M_UNKNOWN_TOKEN")
                #expect(refused["soft_logout"] == nil)
                for one in [old, last] { #expect(try await !one.isIn) }
            }
        }
    }

    @Test(
        "When an access token has ended, the device keeps keys and messages, and goes on with both"
    )
    func ended() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let given = try await alice.renewing(device: "POT")
            try await given.user.upload(["A", "B"]).expect(200)
            let since = try await given.user.get("/sync")["next_batch"]?.string ?? ""
            try await bob.put(
                "/sendToDevice/m.test/t",
                #"{"messages":{"\#(alice.id)":{"POT":{"text":"wait"}}}}"#
            )
            let ended = given.afterItsEnd
            for _ in 0..<2 {
                let refused = try await ended.user.ask("GET", "/sync?since=\(since)")
                    .expect(401, "M_UNKNOWN_TOKEN")
                #expect(refused["soft_logout"] == soft)
            }
            for more in ["", #","refresh_token":true"#] {
                let again = Given(try await alice.login(device: "POT", more: more), of: alice)
                let answer = try await again.user.get("/sync?since=\(since)")
                let events = answer["to_device"]?["events"]?.elements ?? []
                #expect(events.map { $0["content"]?["text"] } == ["wait"])
                #expect(answer["device_one_time_keys_count"]?["signed_curve25519"] == 2)
            }
            // Those from before that login are nobody's.
            for token in [given, ended] {
                let refused = try await token.user.ask("GET", "/sync")
                    .expect(401, "M_UNKNOWN_TOKEN")
                #expect(refused["soft_logout"] == nil)
            }
        }
    }

    @Test(
        "Who logs out, deletes a device, has another password or no account has no refresh token either",
        arguments: [
            "/logout", "/logout/all", "/delete_devices", "/account/password", "/account/deactivate",
        ]
    )
    func revoked(by path: String) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let given = try await alice.renewing(device: "POT")
            let next = try await given.renewed()
            let auth = #""auth":\#(alice.auth())"#
            let who = path == "/logout" ? given.user : alice
            let body = #"{"devices":["POT"],"new_password":"another-one",\#(auth)}"#
            try await who.post(path, path.hasPrefix("/logout") ? "{}" : body)
            for one in [given, next] {
                let refused = try await one.renew().expect(401, "M_UNKNOWN_TOKEN")
                #expect(refused["soft_logout"] == nil)
                let ended = try await one.afterItsEnd.user.ask("GET", "/sync")
                #expect(ended.expect(401, "M_UNKNOWN_TOKEN")["soft_logout"] == nil)
                #expect(try await !one.isIn)
            }
        }
    }

    @Test("Whoever has another password elsewhere and stays logged in keeps renewing")
    func kept() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let given = try await alice.renewing(device: "POT")
            try await given.user.post(
                "/account/password",
                #"{"new_password":"another-one","auth":\#(alice.auth())}"#
            )
            #expect(try await given.renewed().isIn)
        }
    }

    @Test("Tokens are renewed at any node, and void at all of them")
    func nodes() async throws {
        try await TestCluster.run { cluster in
            let alice = try await cluster.servers[0].user("alice")
            var given = try await alice.renewing(device: "POT")
            for number in 1...9 {
                let (here, there) = (cluster.servers[number % 3], cluster.servers[(number + 1) % 3])
                let next = try await given.renewed(at: here)
                try await next.user.at(there).get("/account/whoami")
                let afterNext = try await next.renewed(at: there)
                try await afterNext.user.at(here).get("/account/whoami")
                for server in cluster.servers {
                    try await next.user.at(server).get("/account/whoami")
                }
                if number == 9 {
                    for server in cluster.servers {
                        try await given.renew(at: server).expect(401, "M_UNKNOWN_TOKEN")
                        try await afterNext.renew(at: server).expect(401, "M_UNKNOWN_TOKEN")
                    }
                }
                given = afterNext
            }
        }
    }

    @Test("A cluster that came back from a backup knows tokens that were given out after it")
    func restored() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let given = try await alice.renewing(device: "POT")
            let later = given.renumbered(7, endsAt: .distantFuture)
            #expect(try await later.isIn)
            #expect(try await later.renewed().isIn)
            let latest = given.renumbered(12, endsAt: .distantFuture)
            #expect(try await latest.renewed().isIn)
            try await later.renew().expect(401, "M_UNKNOWN_TOKEN")
        }
    }

    @Test("Of tokens only a MAC is kept, and their number where it says what is void")
    func stored() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let given = try await alice.renewing(device: "POT").renewed()
            #expect(try await given.isIn)
            let tokens = RenewableTokens(key: server.gateway.node.tokenKey)
            let token = try #require(tokens.read(given.refresh, .refresh))
            let rows = server.node.view().reader(token.partition)
            let row = try rows.token(token.mac)
            #expect(row?.deviceID == "POT")
            #expect(row?.renewal == token.renewal)
            #expect(UInt32(truncatingIfNeeded: token.renewal) == 1)
            for (key, value) in try server.rows() {
                #expect(key.ranges(of: token.secret).isEmpty)
                #expect(value.ranges(of: token.secret).isEmpty)
            }
        }
    }

    @Test("Renewals are counted by account, and nobody else can use them up")
    func limits() async throws {
        let slow = GatewaySettings.Rate(perSecond: 0.001, burst: 4)
        try await TestServer.run {
            $0.rates[.loginPerAddress] = slow
            $0.rates[.loginPerAccount] = slow
        } _: { server in
            let alice = try await server.user("alice")
            let given = try await alice.renewing(device: "POT")
            // Neighbours who guess passwords, also hers.
            for _ in 0..<6 {
                let guess = #"{"type":"m.login.password","user":"alice","password":"no"}"#
                _ = try await server.ask("POST", "/_matrix/client/v3/login", guess)
            }
            var answers: [Int] = []
            for _ in 0..<5 { answers.append(try await given.renew().status) }
            // No 429: some clients take that for a logout, and delete their keys.
            #expect(answers == [200, 200, 200, 200, 503])
            answers = []
            for _ in 0..<4 {
                let wrong = Given(["refresh_token": .string(given.user.token)], of: alice)
                answers.append(try await wrong.renew().status)
            }
            #expect(answers == [401, 401, 401, 401])
        }
    }
}
