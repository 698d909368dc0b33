import GatewayCore
import GatewayTestSupport
import MatrixModel
import Primitives
import Testing

/// Tests of the OAuth 2.0 authorisation code flow over HTTP.
@Suite("OAuth")
struct OAuthTests {
    @Test("An app logs its user in through the login page, refreshes its tokens and logs out")
    func fullFlow() async throws {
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
            let issued = try await app.tokens(for: code).expect(200)
            #expect(issued["token_type"] == "Bearer")
            #expect(issued["scope"]?.string == app.request()["scope"])
            #expect(issued["id_token"] == nil)
            let token = try #require(issued["access_token"]?.string)
            let device = TestUser(server: server, id: alice.id, token: token)
            #expect(try await device.get("/account/whoami")["device_id"] == "NEST")
            #expect(try await device.get("/devices/NEST")["display_name"] == "Pigeon")

            let next = try await app.refresh(try #require(issued["refresh_token"]?.string)).expect(
                200
            )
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
            let over = try await app.refresh(next["refresh_token"]?.string ?? "").expect(400)
            #expect(over["error"] == "invalid_grant")
            try await alice.get("/account/whoami")
        }
    }

    @Test("The OAuth metadata lists endpoints that the server implements")
    func metadata() async throws {
        try await TestServer.run {
            $0.publicBaseURL = "https://chat.example.org"
        } _: { server in
            let metadataResponse = try await server.ask("GET", "/_matrix/client/v1/auth_metadata")
                .expect(200)
            let issuer = "https://chat.example.org/_matrix/client/unstable/warbler/"
            #expect(metadataResponse["issuer"]?.string == issuer)
            for path in [
                "/_matrix/client/unstable/org.matrix.msc2965/auth_metadata",
                "/_matrix/client/unstable/warbler/.well-known/openid-configuration",
            ] {
                #expect(try await server.ask("GET", path).expect(200) == metadataResponse)
            }
            let served = Set(TestServer.routes.map(\.template))
            for name in [
                "authorization_endpoint", "token_endpoint", "revocation_endpoint",
                "registration_endpoint", "jwks_uri",
            ] {
                let address = try #require(metadataResponse[name]?.string)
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
        "A server without a public base URL advertises no OAuth, but existing sessions can still refresh"
    )
    func withoutBaseURL() async throws {
        try await TestServer.run {
            $0.publicBaseURL = nil
        } _: { server in
            try await server.ask("GET", "/_matrix/client/v1/auth_metadata")
                .expect(404, "M_UNRECOGNIZED")
            for method in ["GET", "POST"] {
                let page = try await server.ask(method, "/_matrix/client/unstable/warbler/login")
                page.expect(404)
                #expect(page.text.contains("The sign-in pages of this server are disabled."))
            }
            _ = try await server.user("alice")
            let issued = try await server.ask(
                "POST",
                "/_matrix/client/v3/login",
                #"{"type":"m.login.password","user":"alice","password":"secret-alice","refresh_token":true}"#
            ).expect(200)
            let token = try #require(issued["refresh_token"]?.string)
            try await OAuthApp(at: server).refresh(token).expect(200)
        }
    }

    @Test("Each step of an OAuth login can be handled by a different node")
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
            let issued = try await app.tokens(for: code, at: b).expect(200)
            for server in cluster.servers {
                try await app.tokens(for: code, at: server).expect(400)
            }
            let token = try #require(issued["refresh_token"]?.string)
            try await app.refresh(token, at: c).expect(200)
        }
    }

    @Test("An authorisation code works once, and only for the client that requested it")
    func codes() async throws {
        try await TestServer.run { server in
            _ = try await server.user("alice")
            let (app, other) = (
                try await OAuthApp(at: server), try await OAuthApp(at: server, named: "Hawk")
            )
            var browser = Browser(server)
            let code = try await browser.authorize(app, "alice")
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
            let issued = try await app.tokens(for: code).expect(200)
            let again = try await app.tokens(for: code).expect(400)
            #expect(again["error"] == "invalid_grant")
            // Reusing the code does not revoke the tokens of its first use.
            try await app.refresh(issued["refresh_token"]?.string ?? "").expect(200)
        }
    }

    @Test(
        "Changing the password or logging out everywhere invalidates logins in progress",
        arguments: ["/account/password", "/logout/all"]
    )
    func generation(path: String) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            var (browser, later) = (Browser(server), Browser(server))
            let code = try await browser.authorize(app, "alice")
            try await later.open(app.request())
            try await later.send(["user": "alice", "password": "secret-alice"])
            let auth = #"{"type":"m.login.password","user":"alice","password":"secret-alice"}"#
            try await alice.post(path, #"{"new_password":"another-one","auth":\#(auth)}"#)
            try await later.send(["answer": "allow"])
            #expect(later.text.contains(#"name="password""#), "it is asked for again")
            #expect(try await app.tokens(for: code).expect(400)["error"] == "invalid_grant")
        }
    }

    @Test("A request with the openid scope returns an ID token for the user")
    func identity() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            let old = "urn:matrix:org.matrix.msc2967.client:"
            let scope = "openid \(old)api:* \(old)device:NEST"
            var browser = Browser(server)
            let code = try await browser.authorize(app, "alice", ["scope": scope, "nonce": "n"])
            let issued = try await app.tokens(for: code).expect(200)
            #expect(issued["scope"]?.string == scope)
            let parts = issued["id_token"]?.string?.split(separator: ".") ?? []
            try #require(parts.count == 3)
            let claims = try JSONValue(parsing: Base64.decode(parts[1].utf8, urlSafe: true) ?? [])
            #expect(claims["sub"]?.string == alice.id)
            #expect(claims["aud"]?.string == app.id)
            #expect(claims["nonce"] == "n")
            #expect(claims["iss"]?.string?.hasPrefix("http://localhost:8008/") == true)
        }
    }

    @Test("Too many refreshes return 503 with Retry-After, so that clients do not log out")
    func overload() async throws {
        let slow = GatewaySettings.Rate(perSecond: 0.001, burst: 2)
        try await TestServer.run {
            $0.rates[.loginPerAccount] = slow
        } _: { server in
            _ = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            var browser = Browser(server)
            let code = try await browser.authorize(app, "alice")
            let token = try await app.tokens(for: code).expect(200)["refresh_token"]?.string ?? ""
            var responses: [TestResponse] = []
            for _ in 0..<4 { responses.append(try await app.refresh(token)) }
            #expect(responses.map(\.status) == [200, 200, 503, 503])
            #expect(responses[3].head.contains("Retry-After: "))
            // Some clients delete their keys on any JSON error response.
            #expect(responses[3].head.contains("text/plain"))
            #expect((try? JSONValue(parsing: responses[3].body)) == nil)
        }
        try await TestServer.run {
            $0.rates[.other] = slow
        } _: { server in
            // A server without accounts responds to every token with 503.
            _ = try await server.user("alice")
            var responses: [Int] = []
            for _ in 0..<3 {
                let body = form(["grant_type": "refresh_token", "refresh_token": "x"])
                responses.append(
                    try await server.ask(
                        "POST",
                        "/_matrix/client/unstable/warbler/token",
                        body
                    ).status
                )
            }
            #expect(responses == [400, 400, 503])
        }
    }

    @Test("Client registration reports errors in the OAuth format and writes nothing to the log")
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
