import GatewayCore
import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of the rate limits that protect passwords, access tokens and registration tokens from
/// guessing.
@Suite("Brute-force protection")
struct BruteForceTests {
    private let slow = GatewaySettings.Rate(perSecond: 0.001, burst: 4)

    private func login(
        _ server: TestServer,
        _ password: String,
        from source: String = "127.0.0.1"
    ) async throws -> Int {
        try await server.ask(
            "POST",
            "/_matrix/client/v3/login",
            #"{"type":"m.login.password","user":"alice","password":"\#(password)"}"#,
            from: source
        ).status
    }

    @Test("Failed logins from another address do not lock out the account's owner")
    func ownerGetsIn() async throws {
        try await TestServer.run {
            $0.rates[.loginPerAccount] = slow
            $0.rates[.failedLogin] = slow
        } _: { server in
            _ = try await server.user("alice")
            var statuses: [Int] = []
            for _ in 0..<6 { statuses.append(try await login(server, "wrong", from: "127.0.9.1")) }
            #expect(statuses == [403, 403, 403, 403, 429, 429])
            #expect(try await login(server, "secret-alice", from: "127.0.9.1") == 429)
            #expect(try await login(server, "secret-alice") == 200)
        }
    }

    @Test(
        "Guessing from many addresses is rate-limited, and the owner can still log in from known addresses"
    )
    func unknownNetworks() async throws {
        for kind in [RateKind.unknownNetworkLogin, .unknownNetworkLoginsPerDay] {
            try await TestServer.run {
                $0.rates[kind] = slow
            } _: { server in
                let alice = try await server.user("alice")
                var statuses: [Int] = []
                for number in 1...6 {
                    statuses.append(try await login(server, "wrong", from: "127.0.9.\(number)"))
                }
                #expect(statuses == [403, 403, 403, 403, 429, 429])
                #expect(try await login(server, "secret-alice", from: "127.0.9.7") == 429)
                // The limit does not apply at the address of registration, at the address of one of
                // the user's devices, or within an existing session.
                #expect(try await login(server, "secret-alice") == 200)
                let path = "/_matrix/client/v3/account/whoami"
                try await server.ask("GET", path, token: alice.token, from: "127.0.9.8").expect(200)
                #expect(try await login(server, "secret-alice", from: "127.0.9.8") == 200)
                try await server.ask(
                    "POST",
                    "/_matrix/client/v1/login/get_token",
                    #"{"auth":{"type":"m.login.password","user":"alice","password":"secret-alice"}}"#,
                    token: alice.token,
                    from: "127.0.9.9"
                ).expect(200)
            }
        }
    }

    @Test(
        "Concurrent guesses have the same limit as sequential ones, and successful logins do not count"
    )
    func concurrentGuesses() async throws {
        try await TestServer.run {
            $0.rates[.failedLogin] = slow
        } _: { server in
            _ = try await server.user("alice")
            for _ in 0..<6 { #expect(try await login(server, "secret-alice") == 200) }
            let statuses = try await withThrowingTaskGroup(of: Int.self) { group in
                for _ in 0..<12 { group.addTask { try await login(server, "wrong") } }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            #expect(statuses.count { $0 == 403 } == 4)
            #expect(statuses.count { $0 == 429 } == 8)
        }
    }

    @Test(
        "Invalid tokens are rate-limited by address, but valid tokens that are not cached are not"
    )
    func unknownTokens() async throws {
        try await TestServer.run {
            $0.rates[.unknownToken] = slow
        } _: { server in
            // A new session is not cached until its first request.
            for number in 0..<8 { _ = try await server.user("u\(number)").get("/account/whoami") }
            let alice = try await server.user("alice")
            _ = try await alice.get("/account/whoami")
            let unknown = String(alice.token.dropLast(20)) + String(repeating: "A", count: 20)
            func ask(from source: String) async throws -> Int {
                try await server.ask(
                    "GET",
                    "/_matrix/client/v3/account/whoami",
                    token: unknown,
                    from: source
                ).status
            }
            var statuses: [Int] = []
            for _ in 0..<6 { statuses.append(try await ask(from: "127.0.0.1")) }
            #expect(statuses == [401, 401, 401, 401, 429, 429])
            #expect(try await ask(from: "127.0.9.1") == 401)
            _ = try await alice.get("/account/whoami")
        }
    }

    @Test("Guessing registration tokens or usernames through /register is rate-limited by address")
    func registering() async throws {
        for isTokenTried in [true, false] {
            try await TestServer.run {
                $0.registration = .token("tea")
                $0.rates[.loginPerAddress] = GatewaySettings.Rate(perSecond: 0.001, burst: 5)
            } _: { server in
                _ = try await server.registered("alice")
                let name = isTokenTried ? "bob" : "alice"
                var statuses: [Int] = []
                for number in 0..<6 {
                    let auth = #"{"type":"m.login.registration_token","token":"\#(number)"}"#
                    statuses.append(
                        try await server.ask(
                            "POST",
                            "/_matrix/client/v3/register",
                            #"{"username":"\#(name)","password":"long-enough","auth":\#(auth)}"#
                        ).status
                    )
                }
                let refused = isTokenTried ? 401 : 400
                #expect(statuses == [refused, refused, refused, refused, 429, 429])
            }
        }
    }

    @Test("A registration over the rate limit is rejected before the password is hashed")
    func beforeHashing() async throws {
        try await TestServer.run {
            $0.registration = .token("tea")
            $0.rates[.registration] = GatewaySettings.Rate(perSecond: 0.001, burst: 1)
        } _: { server in
            func first(_ name: String) async throws -> Int {
                try await server.ask(
                    "POST",
                    "/_matrix/client/v3/register",
                    #"{"username":"\#(name)","password":"long-enough"}"#
                ).status
            }
            #expect(try await first("alice") == 401)
            _ = try await server.registered("alice")
            #expect(try await first("bob") == 429)
        }
    }
}
