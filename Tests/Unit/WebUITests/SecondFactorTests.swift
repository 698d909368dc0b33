import Configuration
import Accounts
import Credentials
import GatewayCore
import GatewayTestSupport
import MatrixModel
import Platform
import Primitives
import TestLiterals
import Testing

/// Tests of two-factor authentication with TOTP codes, recovery codes and app passwords.
@Suite("Two-factor authentication")
struct SecondFactorTests {
    /// Sets up an authenticator app in My account, and returns it with the code that was used and
    /// the recovery codes.
    private func setUp(
        _ browser: inout Browser,
        _ name: String
    ) async throws -> (phone: Phone, used: String, codes: [String]) {
        try await browser.logIn(name)
        try await browser.send(["do": "beginAuthenticator"], to: "account")
        let phone = try Phone(reading: browser)
        try await browser.send(["do": "setAuthenticator", "code": "000000"], to: "account")
        browser.page.expect(403)
        // The next code is left for a login. It is already valid, and stays valid for longer than a
        // test can stall.
        let code = phone.code()
        try await browser.send(
            ["do": "setAuthenticator", "code": code, "keep_devices": "yes"],
            to: "account"
        )
        browser.page.expect(200)
        let codes = browser.text.split(separator: "<li><code>").dropFirst().map {
            String($0.prefix { $0 != "<" })
        }
        #expect(codes.count == 10)
        return (phone, code, codes)
    }

    @Test("TOTP codes match the test vectors of RFC 6238")
    func vectors() {
        let secret = Array("12345678901234567890".utf8)
        for (second, code) in [
            (59, "287082"), (1_111_111_109, "081804"), (1_234_567_890, "005924"),
            (20_000_000_000, "353130"),
        ] {
            let time = WallTime(milliseconds: UInt64(second) * 1_000)
            let step = TOTP.step(at: time)
            #expect(TOTP.code(secret, step: step) == code)
            #expect(TOTP.step(of: code, secret, now: time) == step)
            #expect(
                TOTP.step(of: code, secret, now: time.adding(milliseconds: 30_000))
                    == step
            )
            #expect(
                TOTP.step(of: code, secret, now: time.adding(milliseconds: 90_000))
                    == nil
            )
        }
        #expect(TOTP.step(of: "", secret, now: .zero) == nil)
    }

    @Test("The login page requires the second factor, and each code works only once")
    func asked() async throws {
        try await TestServer.run { server in
            _ = try await server.user("alice")
            var first = Browser(server)
            let (phone, used, codes) = try await setUp(&first, "alice")
            let app = try await OAuthApp(at: server)

            var browser = Browser(server)
            try await browser.open(app.request())
            try await browser.send(["user": "alice", "password": "secret-alice"])
            #expect(browser.text.contains("one-time-code"))
            try await browser.send(["answer": "allow"])
            browser.page.expect(403)
            #expect(browser.header("Location") == nil, "the step cannot be skipped")
            try await browser.send(["code": used])
            browser.page.expect(403)
            let code = phone.code(in: 1)
            try await browser.send(["code": code])
            browser.page.expect(200)
            try await browser.send(["answer": "allow"])
            #expect(browser.answer("code") != nil)

            var thief = Browser(server)
            try await thief.open(app.request())
            try await thief.send(["user": "alice", "password": "secret-alice"])
            try await thief.send(["code": code])
            thief.page.expect(403)
            try await thief.send(["recovery": codes[3].uppercased()])
            thief.page.expect(200)
            try await thief.send(["answer": "allow"])
            #expect(thief.answer("code") != nil)

            var late = Browser(server)
            try await late.open(app.request())
            try await late.send(["user": "alice", "password": "secret-alice"])
            try await late.send(["recovery": codes[3]])
            late.page.expect(403)
        }
    }

    @Test(
        "With a second factor, a legacy client needs an app password, and the account password is rejected"
    )
    func olderClients() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            func login(_ password: String) async throws -> TestResponse {
                try await server.ask(
                    "POST",
                    "/_matrix/client/v3/login",
                    #"{"type":"m.login.password","user":"alice","password":"\#(password)"}"#
                )
            }
            try await login("secret-alice").expect(200)
            var browser = Browser(server)
            _ = try await setUp(&browser, "alice")
            let (right, wrong) = (try await login("secret-alice"), try await login("wrong"))
            right.expect(403, "M_FORBIDDEN")
            #expect(right.body == wrong.body)

            try await browser.send(["do": "addAppPassword", "name": "bot"], to: "account")
            let codeStart = try #require(browser.text.ranges(of: "<code>").first?.upperBound)
            let password = String(browser.text[codeStart...].prefix { $0 != "<" })
            let token = try #require(
                try await login(password).expect(200)["access_token"]?.string
            )
            let me = "/_matrix/client/v3/account/whoami"
            try await server.ask("GET", me, token: token).expect(200)
            // An app password works neither on the login page nor for interactive authentication.
            var thief = Browser(server)
            try await thief.open([:], at: "account")
            try await thief.send(["user": "alice", "password": password])
            thief.page.expect(403)
            let body =
                #"{"auth":{"type":"m.login.password","user":"alice","password":"\#(password)"}}"#
            try await alice.ask("POST", "/account/deactivate", body).expect(401)

            try await browser.open([:], at: "account")
            let field = "name=\"password\" value=\""
            let start = try #require(browser.text.ranges(of: field).first?.upperBound)
            let name = String(browser.text[start...].prefix { $0 != "\"" })
            try await browser.send(["do": "removeAppPassword", "password": name], to: "account")
            try await server.ask("GET", me, token: token).expect(401, "M_UNKNOWN_TOKEN")
            try await login(password).expect(403)
        }
    }

    @Test("Guesses at a code count against the daily limit, even from the owner's usual network")
    func guessed() async throws {
        try await TestServer.run {
            $0.rates[.unknownNetworkLoginsPerDay] = .init(perSecond: 0.001, burst: 4)
        } _: { server in
            _ = try await server.user("alice")
            var owner = Browser(server)
            let (phone, used, _) = try await setUp(&owner, "alice")
            var thief = Browser(server)
            try await thief.open([:], at: "account")
            try await thief.send(["user": "alice", "password": "secret-alice"])
            var statuses: [Int] = []
            for _ in 0..<6 {
                try await thief.send(["code": used])
                statuses.append(thief.page.status)
            }
            #expect(statuses == [403, 403, 403, 403, 429, 429])
            try await thief.send(["code": phone.code(in: 1)])
            thief.page.expect(429)
        }
    }

    @Test(
        "A password reset or account recovery by an administrator revokes the user's app passwords"
    )
    func appPasswordsGo() async throws {
        try await TestServer.run { server in
            _ = try await server.user("alice")
            let accounts = AccountAdministration(server.accounts)
            for isRescue in [false, true] {
                var browser = Browser(server)
                try await browser.logIn("alice")
                try await browser.send(["do": "addAppPassword", "name": "bot"], to: "account")
                let codeStart = try #require(browser.text.ranges(of: "<code>").first?.upperBound)
                let password = String(browser.text[codeStart...].prefix { $0 != "<" })
                let body = #"{"type":"m.login.password","user":"alice","password":"\#(password)"}"#
                let login = "/_matrix/client/v3/login"
                let loginResponse = try await server.ask("POST", login, body).expect(200)
                let token = try #require(loginResponse["access_token"]?.string)
                if isRescue {
                    _ = try await accounts.recover("alice")
                } else {
                    _ = try await accounts.resetPassword(of: "alice", to: "secret-alice")
                }
                try await server.ask("POST", login, body).expect(403)
                let me = "/_matrix/client/v3/account/whoami"
                try await server.ask("GET", me, token: token).expect(401)
            }
        }
    }

    @Test("A user who must have a second factor sets it up during login")
    func required() async throws {
        try await TestServer.run {
            $0.policies.server.secondFactorFor = .allUsers
        } _: { server in
            _ = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            var browser = Browser(server)
            try await browser.open(app.request())
            try await browser.send(["user": "alice", "password": "secret-alice"])
            let phone = try Phone(reading: browser)
            try await browser.send(["answer": "allow"])
            #expect(browser.header("Location") == nil)
            try await browser.send(["code": "000000"])
            browser.page.expect(403)
            #expect(try Phone(reading: browser).secret == phone.secret, "it was scanned already")
            try await browser.send(["code": phone.code()])
            #expect(browser.text.contains("<li><code>"))
            try await browser.send(["answer": "written"])
            try await browser.send(["answer": "allow"])
            #expect(browser.answer("code") != nil)
        }
    }

    @Test("Guesses at a code are rate-limited even if the attacker knows the password")
    func guesses() async throws {
        try await TestServer.run {
            $0.rates[.failedLogin] = .init(perSecond: 0.01, burst: 6)
        } _: { server in
            _ = try await server.user("alice")
            var browser = Browser(server)
            _ = try await setUp(&browser, "alice")
            var thief = Browser(server)
            try await thief.open([:], at: "account")
            try await thief.send(["user": "alice", "password": "secret-alice"])
            var statuses: [Int] = []
            for _ in 0..<8 {
                try await thief.send(["code": "000000"])
                statuses.append(thief.page.status)
            }
            #expect(statuses.last == 429)
        }
    }

    @Test("The limit on guesses at a code is shared between the nodes of a cluster")
    func guessesEverywhere() async throws {
        try await TestCluster.run {
            $0.publicBaseURL = "http://localhost:8008"
            $0.rates[.failedLogin] = .init(perSecond: 0.001, burst: 6)
        } _: { cluster in
            _ = try await cluster.servers[0].user("alice")
            var browser = Browser(cluster.servers[0])
            _ = try await setUp(&browser, "alice")
            var thief = Browser(cluster.servers[1])
            try await thief.open([:], at: "account")
            try await thief.send(["user": "alice", "password": "secret-alice"])
            var guesses = 0
            for number in 0..<30 {
                thief.server = cluster.servers[number % 3]
                try await thief.send(["code": "000000"])
                if thief.page.status == 403 { guesses += 1 }
            }
            // A node allows up to six guesses until it receives the other nodes' counts.
            #expect((6..<12).contains(guesses), "\(guesses)")
        }
    }
}
