import GatewayCore
import GatewayTestSupport
import MatrixModel
import Primitives
import Testing

@Suite("OAuth")
struct OAuthTests {
    @Test("An app sends its person to the login page, gets in, renews its tokens, and logs out")
    func whole() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            var browser = Browser(server)
            try await browser.open(app.request())
            browser.page.expect(200)
            try await browser.send(["user": "alice", "password": "secret-alice"])
            browser.page.expect(200)
            #expect(browser.text.contains("Signed in as @alice:test.example<"))
            #expect(browser.text.contains("<strong>The app “com.example.pigeon” on this device"))
            try await browser.send(["answer": "allow"])
            browser.page.expect(303)
            #expect(browser.header("Location")?.hasPrefix("com.example.pigeon:/?code=wac_") == true)
            #expect(browser.answer("state") == "s")

            let code = try #require(browser.answer("code"))
            let given = try await app.tokens(for: code).expect(200)
            #expect(given["token_type"] == "Bearer")
            #expect(given["scope"]?.string == app.request()["scope"])
            #expect(given["id_token"] == nil)
            let token = try #require(given["access_token"]?.string)
            let device = TestUser(server: server, id: alice.id, token: token)
            #expect(try await device.get("/account/whoami")["device_id"] == "NEST")
            #expect(try await device.get("/devices/NEST")["display_name"] == "Pigeon")

            let next = try await app.renew(try #require(given["refresh_token"]?.string)).expect(200)
            let renewed = TestUser(
                server: server,
                id: alice.id,
                token: try #require(next["access_token"]?.string)
            )
            try await renewed.get("/account/whoami")
            for _ in 0..<2 {
                try await server.ask(
                    "POST",
                    "/_matrix/client/unstable/warbler/revoke",
                    form(["token": renewed.token, "token_type_hint": "access_token"])
                ).expect(200)
            }
            for gone in [device, renewed] {
                let refused = try await gone.ask("GET", "/account/whoami").expect(401)
                #expect(refused["soft_logout"] == nil)
            }
            let over = try await app.renew(next["refresh_token"]?.string ?? "").expect(400)
            #expect(over["error"] == "invalid_grant")
            try await alice.get("/account/whoami")
        }
    }

    @Test("What clients are told of OAuth leads to where it is served")
    func metadata() async throws {
        try await TestServer.run {
            $0.publicBaseURL = "https://chat.example.org"
        } _: { server in
            let told = try await server.ask("GET", "/_matrix/client/v1/auth_metadata").expect(200)
            let issuer = "https://chat.example.org/_matrix/client/unstable/warbler/"
            #expect(told["issuer"]?.string == issuer)
            for path in [
                "/_matrix/client/unstable/org.matrix.msc2965/auth_metadata",
                "/_matrix/client/unstable/warbler/.well-known/openid-configuration",
            ] {
                #expect(try await server.ask("GET", path).expect(200) == told)
            }
            let served = Set(TestServer.routes.map(\.template))
            for name in [
                "authorization_endpoint", "token_endpoint", "revocation_endpoint",
                "registration_endpoint", "jwks_uri",
            ] {
                let address = try #require(told[name]?.string)
                #expect(address.hasPrefix(issuer))
                #expect(
                    served.contains(String(address.dropFirst("https://chat.example.org".count)))
                )
            }
            let keys = try await server.ask("GET", "/_matrix/client/unstable/warbler/keys")
            #expect(keys.expect(200)["keys"]?.elements?.count == 1)
        }
    }

    @Test(
        "A server that does not know its address tells of no OAuth, and who logged in by it stays in"
    )
    func homeless() async throws {
        try await TestServer.run {
            $0.publicBaseURL = nil
        } _: { server in
            try await server.ask("GET", "/_matrix/client/v1/auth_metadata")
                .expect(404, "M_UNRECOGNIZED")
            for method in ["GET", "POST"] {
                try await server.ask(method, "/_matrix/client/unstable/warbler/login").expect(404)
            }
            _ = try await server.user("alice")
            let given = try await server.ask(
                "POST",
                "/_matrix/client/v3/login",
                #"{"type":"m.login.password","user":"alice","password":"secret-alice","refresh_token":true}"#
            ).expect(200)
            let token = try #require(given["refresh_token"]?.string)
            try await OAuthApp(at: server).renew(token).expect(200)
        }
    }

    @Test("Any node goes on where another one began")
    func nodes() async throws {
        try await TestCluster.run {
            $0.publicBaseURL = "http://localhost:8008"
        } _: { cluster in
            let (a, b, c) = (cluster.servers[0], cluster.servers[1], cluster.servers[2])
            _ = try await a.user("alice")
            let app = try await OAuthApp(at: a)
            var browser = Browser(b)
            try await browser.open(app.request())
            browser.server = c
            try await browser.send(["user": "alice", "password": "secret-alice"])
            browser.server = a
            try await browser.send(["answer": "allow"])
            let code = try #require(browser.answer("code"))
            let given = try await app.tokens(for: code, at: b).expect(200)
            for server in cluster.servers {
                try await app.tokens(for: code, at: server).expect(400)
            }
            let token = try #require(given["refresh_token"]?.string)
            try await app.renew(token, at: c).expect(200)
        }
    }

    @Test("A code is good once, and for nobody but who asked for it")
    func codes() async throws {
        try await TestServer.run { server in
            _ = try await server.user("alice")
            let (app, other) = (
                try await OAuthApp(at: server), try await OAuthApp(at: server, named: "Hawk")
            )
            var browser = Browser(server)
            let code = try await browser.letIn(app, "alice")
            let thieves = [
                ["code_verifier": "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM"],
                ["client_id": other.id], ["redirect_uri": "com.example.pigeon:/x"],
                ["code": code + "A"],
            ]
            for theft in thieves {
                let refused = try await app.tokens(for: code, theft).expect(400)
                #expect(refused["error"] == "invalid_grant")
            }
            for left in ["code_verifier", "client_id", "redirect_uri", "code", "grant_type"] {
                let refused = try await app.tokens(for: code, [left: ""]).expect(400)
                #expect(refused["error"] == "invalid_request")
            }
            let given = try await app.tokens(for: code).expect(200)
            let again = try await app.tokens(for: code).expect(400)
            #expect(again["error"] == "invalid_grant")
            // Who got in first stays in.
            try await app.renew(given["refresh_token"]?.string ?? "").expect(200)
        }
    }

    @Test(
        "A new password and logging out everywhere void what was under way",
        arguments: ["/account/password", "/logout/all"]
    )
    func generation(path: String) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            var (browser, later) = (Browser(server), Browser(server))
            let code = try await browser.letIn(app, "alice")
            try await later.open(app.request())
            try await later.send(["user": "alice", "password": "secret-alice"])
            let auth = #"{"type":"m.login.password","user":"alice","password":"secret-alice"}"#
            try await alice.post(path, #"{"new_password":"another-one","auth":\#(auth)}"#)
            try await later.send(["answer": "allow"])
            #expect(later.text.contains(#"name="password""#), "it is asked for again")
            #expect(try await app.tokens(for: code).expect(400)["error"] == "invalid_grant")
        }
    }

    @Test("Who asks for the scope openid is told who has logged in")
    func identity() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            let old = "urn:matrix:org.matrix.msc2967.client:"
            let scope = "openid \(old)api:* \(old)device:NEST"
            var browser = Browser(server)
            let code = try await browser.letIn(app, "alice", ["scope": scope, "nonce": "n"])
            let given = try await app.tokens(for: code).expect(200)
            #expect(given["scope"]?.string == scope)
            let parts = given["id_token"]?.string?.split(separator: ".") ?? []
            try #require(parts.count == 3)
            let claims = try JSONValue(parsing: Base64.decode(parts[1].utf8, urlSafe: true) ?? [])
            #expect(claims["sub"]?.string == alice.id)
            #expect(claims["aud"]?.string == app.id)
            #expect(claims["nonce"] == "n")
            #expect(claims["iss"]?.string?.hasPrefix("http://localhost:8008/") == true)
        }
    }

    @Test("Too many requests are no logout: whoever renews too often is told to wait, by 503")
    func overload() async throws {
        let slow = GatewaySettings.Rate(perSecond: 0.001, burst: 2)
        try await TestServer.run {
            $0.rates[.loginPerAccount] = slow
        } _: { server in
            _ = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            var browser = Browser(server)
            let code = try await browser.letIn(app, "alice")
            let token = try await app.tokens(for: code).expect(200)["refresh_token"]?.string ?? ""
            var answers: [TestResponse] = []
            for _ in 0..<4 { answers.append(try await app.renew(token)) }
            #expect(answers.map(\.status) == [200, 200, 503, 503])
            #expect(answers[3].head.contains("Retry-After: "))
            // Some clients delete their keys for any JSON that speaks of an error.
            #expect(answers[3].head.contains("text/plain"))
            #expect((try? JSONValue(parsing: answers[3].body)) == nil)
        }
        try await TestServer.run {
            $0.rates[.other] = slow
        } _: { server in
            var answers: [Int] = []
            for _ in 0..<3 {
                let body = form(["grant_type": "refresh_token", "refresh_token": "x"])
                answers.append(
                    try await server.ask(
                        "POST",
                        "/_matrix/client/unstable/warbler/token",
                        body
                    ).status
                )
            }
            #expect(answers == [400, 400, 503])
        }
    }

    @Test("Whoever registers is told why not, in the words of OAuth")
    func registration() async throws {
        try await TestServer.run { server in
            func register(_ redirect: String) async throws -> JSONValue {
                try await server.ask(
                    "POST",
                    "/_matrix/client/unstable/warbler/clients",
                    #"{"client_uri":"https://example.com","redirect_uris":["\#(redirect)"]}"#
                ).json
            }
            #expect(try await register("https://example.com/")["application_type"] == "web")
            #expect(try await register("https://example.org/")["error"] == "invalid_redirect_uri")
            try await server.settle()
            let before = server.positions()
            _ = try await OAuthApp(at: server)
            #expect(server.positions() == before, "registering writes nothing")
        }
    }
}
