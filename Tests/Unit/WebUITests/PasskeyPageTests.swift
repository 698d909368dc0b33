import Configuration
import Credentials
import GatewayCore
import GatewayTestSupport
import MatrixModel
import Primitives
import Testing

extension Browser {
    /// Opens the login page and submits the password, which leads to the second factor step.
    fileprivate mutating func begin(_ app: OAuthApp, _ name: String) async throws {
        try await open(app.request())
        try await send(["user": name, "password": "secret-\(name)"])
        page.expect(200)
    }
}

/// Tests of adding, using and removing passkeys in the web interface.
@Suite("Passkeys in the web interface")
struct PasskeyPageTests {
    @Test("A registered passkey works as a second factor, and each assertion works only once")
    func login() async throws {
        try await TestServer.run { server in
            _ = try await server.user("alice")
            var (first, passkey) = (Browser(server), try SoftPasskey())
            try await first.logIn("alice")
            try await first.add(passkey, named: "<b>Phone</b>")
            first.page.expect(200)
            #expect(first.text.ranges(of: "<li><code>").count == 10, "recovery codes come with it")
            try await first.open([:], at: "account")
            #expect(first.text.contains("<strong>&lt;b&gt;Phone&lt;/b&gt;</strong>"))

            let app = try await OAuthApp(at: server)
            var browser = Browser(server)
            try await browser.begin(app, "alice")
            let policy = try #require(browser.header("Content-Security-Policy"))
            #expect(policy.contains("script-src 'sha256-") && !policy.contains("unsafe"))
            // An error that the script reveals has the same colour as an error from the server.
            #expect(browser.text.contains(#"<p role="alert" hidden>"#))
            #expect(browser.text.contains("[role=alert]{--tone:var(--bad);"))
            let options = try browser.passkeyOptions()
            try await browser.send(["answer": "allow"])
            browser.page.expect(403)
            #expect(browser.header("Location") == nil, "the step cannot be skipped")

            // This assertion is valid except for its origin.
            var lured = passkey
            lured.origin = "http://localhost:9"
            try await browser.send(["passkey": try lured.assertion(to: options)])
            browser.page.expect(403)
            #expect(
                browser.text.contains(
                    #"id="problem" role="alert">The passkey could not be verified."#
                )
            )
            let answer = try passkey.assertion(to: options)
            try await browser.send(["passkey": answer])
            browser.page.expect(200)
            try await browser.send(["answer": "allow"])
            #expect(browser.answer("code") != nil)

            // The assertion is replayed in the same browser, where the challenge has not expired.
            try await browser.open(app.request(["prompt": "login"]))
            try await browser.send(["user": "alice", "password": "secret-alice"])
            try await browser.send(["passkey": answer])
            browser.page.expect(403)
            try await browser.send([
                "passkey": try passkey.assertion(to: try browser.passkeyOptions())
            ])
            browser.page.expect(200)
            try await browser.send(["answer": "allow"])
            #expect(browser.answer("code") != nil)
        }
    }

    @Test("An assertion without a signature counter is accepted only once across all nodes")
    func nodes() async throws {
        try await TestCluster.run {
            $0.publicBaseURL = "http://localhost:8008"
        } _: { cluster in
            let first = cluster.servers[0]
            _ = try await first.user("alice")
            var (browser, passkey) = (Browser(first), try SoftPasskey())
            passkey.signCount = nil
            try await browser.logIn("alice")
            try await browser.add(passkey, named: "phone")
            try await browser.open(try await OAuthApp(at: first).request(["prompt": "login"]))
            try await browser.send(["user": "alice", "password": "secret-alice"])
            let (asked, answer) = (browser, try passkey.assertion(to: try browser.passkeyOptions()))
            let statuses = try await withThrowingTaskGroup(of: Int.self) { group in
                for server in cluster.servers {
                    group.addTask {
                        var browser = asked
                        browser.server = server
                        try await browser.send(["passkey": answer])
                        return browser.page.status
                    }
                }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            #expect(statuses.sorted() == [200, 403, 403])
        }
    }

    @Test("Another user's passkey is rejected, and a passkey can be added only once")
    func foreign() async throws {
        try await TestServer.run { server in
            let app = try await OAuthApp(at: server)
            var passkeys = [try SoftPasskey(1), try SoftPasskey(2)]
            for (name, passkey) in zip(["alice", "mallory"], passkeys) {
                _ = try await server.user(name)
                var browser = Browser(server)
                try await browser.logIn(name)
                try await browser.add(passkey, named: "key")
                browser.page.expect(200)
                try await browser.add(passkey, named: "again")
                browser.page.expect(403)
            }
            var thief = Browser(server)
            try await thief.begin(app, "alice")
            try await thief.send([
                "passkey": try passkeys[1].assertion(to: try thief.passkeyOptions())
            ])
            thief.page.expect(403)
            try await thief.send([
                "passkey": try passkeys[0].assertion(to: try thief.passkeyOptions())
            ])
            thief.page.expect(200)
        }
    }

    @Test(
        "Removing the last passkey removes the recovery codes, and a password alone is then sufficient"
    )
    func removed() async throws {
        try await TestServer.run { server in
            _ = try await server.user("alice")
            var browser = Browser(server)
            try await browser.logIn("alice")
            for seed: UInt8 in [1, 2] {
                try await browser.add(try SoftPasskey(seed), named: "key \(seed)")
                browser.page.expect(200)
            }
            let app = try await OAuthApp(at: server)
            for seed: UInt8 in [1, 2] {
                var other = Browser(server)
                try await other.begin(app, "alice")
                #expect(
                    try other.passkeyOptions()["allowCredentials"]?.elements?.count == Int(3 - seed)
                )
                let id = Base64.encode([UInt8](repeating: seed, count: 16), urlSafe: true)
                try await browser.send(["do": "removePasskey", "passkey": id], to: "account")
                browser.page.expect(200)
            }
            var other = Browser(server)
            _ = try await other.authorize(app, "alice")
        }
    }

    @Test("A user who must have a second factor can register a passkey during login")
    func required() async throws {
        try await TestServer.run {
            $0.policies.server.secondFactorFor = .allUsers
        } _: { server in
            _ = try await server.user("alice")
            var (browser, passkey) = (Browser(server), try SoftPasskey())
            let app = try await OAuthApp(at: server)
            try await browser.begin(app, "alice")
            let made = passkey.made(for: try browser.passkeyOptions())
            try await browser.send(["passkey": made])
            browser.page.expect(400)
            try await browser.send(["passkey": made, "name": "phone"])
            #expect(browser.text.contains("<li><code>"))
            try await browser.send(["answer": "written"])
            try await browser.send(["answer": "allow"])
            #expect(browser.answer("code") != nil)

            var other = Browser(server)
            try await other.begin(app, "alice")
            try await other.send(["passkey": try passkey.assertion(to: try other.passkeyOptions())])
            try await other.send(["answer": "allow"])
            #expect(other.answer("code") != nil)
        }
    }

    @Test("If passkeys are unavailable, the page states this and offers the other methods")
    func nowhere() async throws {
        try await TestServer.run {
            $0.publicBaseURL = "http://127.0.0.1:8008"
        } _: { server in
            _ = try await server.user("alice")
            var browser = Browser(server)
            try await browser.logIn("alice")
            #expect(browser.text.contains("Passkeys are not available on this server"))
            #expect(browser.text.contains(#"value="beginAuthenticator""#))
            #expect(!browser.text.contains(#"value="beginPasskey""#))
            try await browser.send(["do": "beginPasskey"], to: "account")
            #expect(!browser.text.contains("data-wish"))
        }
    }
}
