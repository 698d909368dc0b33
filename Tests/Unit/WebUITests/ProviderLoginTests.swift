import Accounts
import Configuration
import GatewayCore
import GatewayTestSupport
import Homeserver
import IdentityProviders
import MatrixModel
import Platform
import Primitives
import Queries
import Testing

/// Tests of login through an external OpenID Connect provider.
@Suite("Login through an OIDC provider", .timeLimit(.minutes(5)))
struct ProviderLoginTests: ProviderVisiting {
    @Test(
        "The first login creates an account with the preferred username, and later logins reuse it"
    )
    func firstLogin() async throws {
        try await IdentityProvider.with { company in
            try await TestServer.run({ $0.openIDProviders = [company.settings()] }) { server in
                let app = try await OAuthApp(at: server)
                var browser = Browser(server)
                for name in ["Ada@example.org", "renamed"] {
                    browser.cookie = ""
                    try await browser.open(app.request())
                    #expect(browser.text.contains("Sign in with The company"))
                    try await visit(company, as: "4711", named: name, &browser)
                    #expect(browser.text.contains("@ada:test.example"))
                    try await browser.send(["answer": "allow"])
                    let code = try #require(browser.answer("code"))
                    try await app.tokens(for: code).expect(200)
                }
                let account = try await AccountAdministration(server.accounts).find("ada")
                #expect(try !account.hasPassword)
                for password in ["", "$", "x"] {
                    let login = #"""
                        {"type":"m.login.password","password":"\#(password)",
                        "identifier":{"type":"m.id.user","user":"ada"}}
                        """#
                    #expect(try await server.ask("POST", "/login", login).status >= 400)
                }
            }
        }
    }

    @Test(
        "Groups grant and revoke a role, unless it was assigned manually or the account has a provisioner"
    )
    func groups() async throws {
        try await IdentityProvider.with { company in
            let settings = company.settings {
                $0.roles = [
                    GroupRoleMapping(role: "auditor", group: "audit"),
                    GroupRoleMapping(role: "administrator", group: "it"),
                ]
            }
            try await TestServer.run({ $0.openIDProviders = [settings] }) { server in
                let app = try await OAuthApp(at: server)
                let root = RoleAdministration(server.accounts, by: nil)
                func role(in groups: JSONValue...) async throws -> Role {
                    var browser = Browser(server)
                    try await browser.open(app.request())
                    try await visit(
                        company,
                        as: "1",
                        named: "ada",
                        &browser,
                        [("groups", .array(groups))]
                    )
                    return try await root.holder(named: "ada").role
                }
                #expect(try await role(in: "it") == .administrator)
                // This simulates the passing of a day.
                let fresh = try await root.holder(named: "ada")
                var row = fresh.row
                row.expiresAt = row.expiresAt.subtracting(milliseconds: 25 * 3_600_000)
                _ = try await server.gateway.perform(
                    .setRole(SetRole(fresh, to: row)),
                    in: .control
                )
                let ada = RoleAdministration(server.accounts, by: fresh.userID)
                await #expect(throws: PermissionDenied.self) {
                    _ = try await ada.require(.readUsers)
                }
                #expect(try await role(in: "it") == .administrator)
                try await ada.require(.readUsers)
                #expect(try await role(in: "it", "audit") == .auditor)
                #expect(try await role(in: "owner", "IT") == .user)
                let sam = try await server.user("sam", as: .support)
                try await RoleAdministration(server.accounts, by: UserID(trusted: sam.id))
                    .provisioning(root.holder(named: "ada").userID, by: .supportUsers, isNew: false)
                {}
                #expect(try await role(in: "it") == .user)
                _ = try await root.assign(.user, to: "ada")
                #expect(try await role(in: "it") == .user)
                _ = try await root.assign(nil, to: "ada")
                #expect(try await role(in: "it") == .administrator)
                _ = try await AccountAdministration(server.accounts).link(
                    "ada",
                    company.id,
                    "1",
                    false
                )
                #expect(try await root.holder(named: "ada").role == .user)
            }
        }
    }

    @Test(
        "Without enforced SSO, the owner of a taken username can link and unlink the identity"
    )
    func taken() async throws {
        try await IdentityProvider.with { company in
            try await TestServer.run({
                $0.openIDProviders = [company.settings()]
                $0.login.enforcesSSO = false
            }) { server in
                _ = try await server.user("alice")
                _ = try await server.user("bob")
                let app = try await OAuthApp(at: server)
                var visitor = Browser(server)
                try await visitor.open(app.request())
                try await visit(company, as: "1", named: "alice", &visitor)
                visitor.page.expect(403)
                #expect(visitor.text.contains("account with your username already exists"))

                var owner = Browser(server)
                try await owner.logIn("alice")
                try await visit(company, as: "1", named: "alice", &owner, links: true)
                #expect(owner.text.contains("Unlink The company"))
                try await visitor.open(app.request())
                try await visit(company, as: "1", named: "alice", &visitor)
                #expect(visitor.text.contains("Signed in as @alice:test.example"))

                // An external identity can be linked to only one account.
                var bob = Browser(server)
                try await bob.logIn("bob")
                try await visit(company, as: "1", named: "bob", &bob, links: true)
                bob.page.expect(403)
                #expect(bob.text.contains("already linked to another account"))

                let unlink = ["do": "unlink", "provider": "company", "subject": "1"]
                try await owner.send(unlink, to: "account")
                owner.page.expect(200)
                try await visitor.send(["answer": "allow"])
                #expect(visitor.answer("code") == nil, "a stale page must not complete a login")
                try await owner.open([:], at: "account")
                #expect(owner.text.contains("Sign out of all devices"))
                visitor.cookie = ""
                try await visitor.open(app.request())
                try await visit(company, as: "1", named: "alice", &visitor)
                visitor.page.expect(403)
            }
        }
    }

    @Test("Without enforced SSO, a user can unlink their only identity after setting a password")
    func lastWay() async throws {
        try await IdentityProvider.with { company in
            try await TestServer.run({
                $0.openIDProviders = [company.settings()]
                $0.login.enforcesSSO = false
            }) { server in
                var browser = Browser(server)
                try await browser.open([:], at: "account")
                try await visit(company, as: "1", named: "ada", &browser)
                try await browser.open([:], at: "account")
                #expect(browser.text.contains("My account"))
                let unlink = ["do": "unlink", "provider": "company", "subject": "1"]
                try await browser.send(unlink, to: "account")
                browser.page.expect(400)
                #expect(browser.text.contains("Set a password first"))
                let new = ["do": "changePassword", "new": "horse battery staple"]
                try await browser.send(new, to: "account")
                try await browser.send(unlink, to: "account")
                browser.page.expect(200)
            }
        }
    }

    @Test(
        "A callback is accepted once, in the browser that started the login, and for the same provider"
    )
    func forged() async throws {
        try await IdentityProvider.with { company in
            try await IdentityProvider.with("other") { other in
                try await TestServer.run({
                    $0.openIDProviders = [company.settings(), other.settings()]
                }) { server in
                    let app = try await OAuthApp(at: server)
                    var browser = Browser(server)
                    try await browser.open(app.request())
                    let login = browser.hidden
                    try await browser.open(["login": login], at: "provider/company")
                    let callback = try company.logIn("1", named: "ada", browser, now: now)

                    // A link carries another user's callback, whose state belongs to another
                    // browser.
                    var victim = Browser(server)
                    try await victim.open(callback, at: "callback/company")
                    victim.page.expect(400)
                    try await victim.open(app.request())
                    try await victim.open(callback, at: "callback/company")
                    victim.page.expect(400)

                    // This simulates a mix-up attack, in which a provider forwards its users to
                    // another provider.
                    try await browser.open(callback, at: "callback/other")
                    #expect(browser.answer("error") == "refused")

                    var changed = callback
                    let state = try #require(callback["state"])
                    changed["state"] = String(state.dropLast()) + (state.last == "_" ? "A" : "_")
                    try await browser.open(changed, at: "callback/company")
                    browser.page.expect(400)

                    try await browser.open(callback, at: "callback/company")
                    #expect(browser.answer("error") == nil)
                    try await browser.open(callback, at: "callback/company")
                    #expect(browser.answer("error") == "refused", "the code is spent")
                    try await browser.open(["login": login], at: "provider/nobody")
                    browser.page.expect(400)
                    let errors = server.internalErrors.take()
                    #expect(errors.count == 2)
                    #expect(!errors.contains { $0.contains(callback["code"] ?? "") })
                }
            }
        }
    }

    @Test("A second factor used at the provider is sufficient if the settings accept it")
    func secondFactor() async throws {
        try await IdentityProvider.with { company in
            let settings = company.settings { $0.secondFactors = ["mfa"] }
            try await TestServer.run({
                $0.openIDProviders = [settings]
                $0.policies.server.secondFactorFor = .allUsers
            }) { server in
                let app = try await OAuthApp(at: server)
                var browser = Browser(server)
                for (method, isAsked) in [("pwd", true), ("mfa", false)] {
                    browser.cookie = ""
                    try await browser.open(app.request())
                    let claim = ("amr", JSONValue.array([.string(method)]))
                    try await visit(company, as: "1", named: "ada", &browser, [claim])
                    #expect(browser.text.contains(#"name="code""#) == isAsked)
                    #expect(browser.text.contains(#"value="allow""#) != isAsked)
                }
            }
        }
    }

    @Test("A back-channel logout ends browser sessions once, and Matrix sessions if configured")
    func logout() async throws {
        for endsChats in [false, true] {
            try await IdentityProvider.with { company in
                let settings = company.settings { $0.logoutEndsSessions = endsChats }
                try await TestServer.run({ $0.openIDProviders = [settings] }) { server in
                    let alice = try await server.user("alice")
                    let accounts = AccountAdministration(server.accounts)
                    _ = try await accounts.link("alice", "company", "1", true)
                    var browser = Browser(server)
                    func signIn() async throws {
                        try await browser.open([:], at: "account")
                        try await visit(company, as: "1", named: "alice", &browser)
                        try await browser.open([:], at: "account")
                    }
                    try await signIn()
                    #expect(browser.text.contains("My account"))
                    let path = "/_matrix/client/unstable/warbler/logout/company"
                    func sendLogout(_ token: String) async throws -> TestResponse {
                        try await server.ask("POST", path, form(["logout_token": token]))
                    }
                    let claims = company.claims(of: "1", now: now)
                    try await sendLogout(IdentityProvider.sign(claims)).expect(400)
                    #expect(server.internalErrors.take().count == 1, "that was no word of a logout")
                    let token = IdentityProvider.logoutToken(
                        of: "1",
                        by: company.issuer,
                        named: "j1",
                        now: now
                    )
                    try await sendLogout(token).expect(200)
                    try await browser.open([:], at: "account")
                    #expect(browser.text.contains(#"name="password""#))
                    let status = try await alice.ask("GET", "/account/whoami").status
                    #expect(status == (endsChats ? 401 : 200))

                    try await signIn()
                    try await sendLogout(token).expect(200)
                    try await browser.open([:], at: "account")
                    #expect(browser.text.contains("My account"), "the notice was already shown")
                }
            }
        }
    }

    @Test("While the provider is down, the page reports this and password login still works")
    func down() async throws {
        try await IdentityProvider.with { company in
            try await TestServer.run({ $0.openIDProviders = [company.settings()] }) { server in
                _ = try await server.user("alice")
                company.setDown(true)
                let app = try await OAuthApp(at: server)
                var browser = Browser(server)
                try await browser.open(app.request())
                try await browser.open(["login": browser.hidden], at: "provider/company")
                browser.page.expect(303)
                try await follow(&browser)
                browser.page.expect(503)
                #expect(browser.text.contains("is currently unavailable"))
                try await browser.send(["answer": "another"])
                try await browser.send(["user": "alice", "password": "secret-alice"])
                #expect(browser.text.contains("Signed in as @alice:test.example"))
                #expect(server.internalErrors.take().count == 1)
            }
        }
    }
}
