import Accounts
import Configuration
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Primitives
import Queries
import Testing

/// Tests of the redirect allowlist, the app password policy and the legacy SSO endpoints.
@Suite("Login policy", .timeLimit(.minutes(5)))
struct LoginPolicyTests {
    private let redirect = "/_matrix/client/v3/login/sso/redirect"

    @Test("With an allowlist, no login starts for another website, port or app")
    func redirects() async throws {
        let allowed = ["https://app.example", "com.example.pigeon:"]
        try await TestServer.run({ $0.login.allowedRedirects = allowed }) { server in
            var browser = Browser(server)
            for (address, isAllowed) in [
                ("https://app.example/x", true), ("com.example.pigeon:/", true),
                ("https://evil.example/x", false), ("https://app.example.evil.example/", false),
                ("https://app.example:8443/", false), ("http://localhost:9/", false),
                ("element://connect", false),
            ] {
                let query = ["redirectUrl": address]
                try await server.ask("GET", redirect + "?" + form(query))
                    .expect(isAllowed ? 302 : 403)
                try await browser.open(query, at: "sso")
                browser.page.expect(isAllowed ? 200 : 400)
            }

            func register(_ uris: String) async throws -> TestResponse {
                let metadata =
                    #"{"client_uri":"https://example.com","application_type":"native","#
                    + #""redirect_uris":[\#(uris)]}"#
                return try await server.ask(
                    "POST",
                    "/_matrix/client/unstable/warbler/clients",
                    metadata
                )
            }
            try await register(#""https://example.com/""#).expect(400)
            let mixed = try await register(#""https://example.com/","com.example.pigeon:/""#)
            let id = try #require(mixed.expect(201)["client_id"]?.string)
            let app = try await OAuthApp(at: server)
            try await browser.open(app.request(["client_id": id]))
            browser.page.expect(200)
            try await browser.open(
                app.request(["client_id": id, "redirect_uri": "https://example.com/"])
            )
            browser.page.expect(400)
        }
    }

    @Test("The SSO redirect accepts the listed provider IDs and returns errors as JSON")
    func legacyEndpoints() async throws {
        let query = "?redirectUrl=https://app.example/"
        try await TestServer.run { server in
            let flows = try await server.ask("GET", "/_matrix/client/v3/login").expect(200)
            let provider = flows["flows"]?.elements?.last?["identity_providers"]?.elements?.first
            let id = try #require(provider?["id"]?.string)
            try await server.ask("GET", redirect + "/" + id + query).expect(302)
            try await server.ask("GET", redirect + "/other" + query).expect(404, "M_NOT_FOUND")
            try await server.ask("GET", redirect).expect(400, "M_MISSING_PARAM")
            try await server.ask("GET", redirect + "?redirectUrl=x").expect(400, "M_INVALID_PARAM")
        }
        try await TestServer.run({ $0.publicBaseURL = nil }) { server in
            try await server.ask("GET", redirect + query).expect(404, "M_UNRECOGNIZED")
        }
    }

    @Test("App passwords can be restricted to bots and to a maximum lifetime")
    func appPasswords() async throws {
        try await TestServer.run({
            $0.login.appPasswordsFor = .bots
            $0.login.appPasswordDaysMax = 7
        }) { server in
            _ = try await server.user("robot", as: .bot)
            var browser = Browser(server)
            try await browser.logIn("robot")
            let request = ["do": "addAppPassword", "name": "script"]
            try await browser.send(request.merging(["days": "8"]) { $1 }, to: "account")
            browser.page.expect(400)
            try await browser.send(request, to: "account")
            let secret = try #require(browser.text.split(separator: "<code>").last)
                .prefix { $0 != "<" }
            let login = #"{"type":"m.login.password","user":"robot","password":"\#(secret)"}"#
            try await server.ask("POST", "/_matrix/client/v3/login", login).expect(200)

            let account = try await AccountAdministration(server.accounts).find("robot")
            var password = try #require(try account.factors().appPasswords.first)
            #expect(password.expiresAt.milliseconds(since: password.createdAt) == 7 * 86_400_000)
            password.createdAt = password.createdAt.subtracting(milliseconds: 8 * 86_400_000)
            #expect(!LoginRules(server.gateway).allows(password, of: account.userID))

            _ = try await RoleAdministration(server.accounts, by: nil).assign(.user, to: "robot")
            try await server.ask("POST", "/_matrix/client/v3/login", login).expect(403)
            try await browser.send(request, to: "account")
            browser.page.expect(403)
        }
    }
}
