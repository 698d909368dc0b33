import Accounts
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Platform
import Primitives
import Providers
import Reading
import Testing

@Suite("Logging in with an account elsewhere", .timeLimit(.minutes(5)))
struct ProviderLoginTests: ProviderVisiting {
    @Test("Who is new gets an account of the wished name, and the same one ever after")
    func newcomer() async throws {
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

    @Test("Groups give and take a role, but not against a hand, nor to who may be somebody else's")
    func groups() async throws {
        try await IdentityProvider.with { company in
            let settings = company.settings {
                $0.roles = [
                    RoleOfGroup(role: "auditor", group: "audit"),
                    RoleOfGroup(role: "administrator", group: "it"),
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
                // A day later.
                let fresh = try await root.holder(named: "ada")
                var row = fresh.row
                row.lapsesAt = row.lapsesAt.subtracting(milliseconds: 25 * 3_600_000)
                _ = try await server.gateway.perform(
                    .setRole(SetRole(fresh, to: row)),
                    in: .control
                )
                let ada = RoleAdministration(server.accounts, by: fresh.userID)
                await #expect(throws: AccessRefusal.self) { _ = try await ada.require(.readUsers) }
                #expect(try await role(in: "it") == .administrator)
                try await ada.require(.readUsers)
                #expect(try await role(in: "it", "audit") == .auditor)
                #expect(try await role(in: "owner", "IT") == .person)
                let sam = try await server.user("sam", as: .support)
                try await RoleAdministration(server.accounts, by: UserID(trusted: sam.id))
                    .patronize(
                        "ada",
                        by: .supportUsers,
                        isNew: false
                    )
                #expect(try await role(in: "it") == .person)
                _ = try await root.give(.person, to: "ada")
                #expect(try await role(in: "it") == .person)
                _ = try await root.give(nil, to: "ada")
                #expect(try await role(in: "it") == .administrator)
                _ = try await AccountAdministration(server.accounts).link(
                    "ada",
                    company.id,
                    "1",
                    false
                )
                #expect(try await root.holder(named: "ada").role == .person)
            }
        }
    }

    @Test("Where the name is taken, its owner links both in My account, and may take that back")
    func taken() async throws {
        try await IdentityProvider.with { company in
            try await TestServer.run({ $0.openIDProviders = [company.settings()] }) { server in
                _ = try await server.user("alice")
                _ = try await server.user("bob")
                let app = try await OAuthApp(at: server)
                var stranger = Browser(server)
                try await stranger.open(app.request())
                try await visit(company, as: "1", named: "alice", &stranger)
                stranger.page.expect(403)
                #expect(stranger.text.contains("account with your username already exists"))

                var owner = Browser(server)
                try await owner.logIn("alice")
                try await visit(company, as: "1", named: "alice", &owner, links: true)
                #expect(owner.text.contains("Unlink The company"))
                try await stranger.open(app.request())
                try await visit(company, as: "1", named: "alice", &stranger)
                #expect(stranger.text.contains("Signed in as @alice:test.example"))

                // It opens one account.
                var bob = Browser(server)
                try await bob.logIn("bob")
                try await visit(company, as: "1", named: "bob", &bob, links: true)
                bob.page.expect(403)
                #expect(bob.text.contains("already linked to another account"))

                let unlink = ["do": "unlink", "provider": "company", "subject": "1"]
                try await owner.send(unlink, to: "account")
                owner.page.expect(200)
                try await stranger.send(["answer": "allow"])
                #expect(stranger.answer("code") == nil, "a page that was open lets nobody in")
                try await owner.open([:], at: "account")
                #expect(owner.text.contains("Sign out of all devices"))
                stranger.cookie = ""
                try await stranger.open(app.request())
                try await visit(company, as: "1", named: "alice", &stranger)
                stranger.page.expect(403)
            }
        }
    }

    @Test("Who has no password cannot lock themselves out")
    func lastWay() async throws {
        try await IdentityProvider.with { company in
            try await TestServer.run({ $0.openIDProviders = [company.settings()] }) { server in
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

    @Test("An answer counts in the browser that asked, once, and for the provider that was asked")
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
                    let answer = try company.logIn("1", named: "ada", browser, now: now)

                    // Somebody else's answer, behind a link: its state is of another browser.
                    var victim = Browser(server)
                    try await victim.open(answer, at: "callback/company")
                    victim.page.expect(400)
                    try await victim.open(app.request())
                    try await victim.open(answer, at: "callback/company")
                    victim.page.expect(400)

                    // A provider that passes its people on to another one.
                    try await browser.open(answer, at: "callback/other")
                    #expect(browser.answer("error") == "refused")

                    var changed = answer
                    let state = try #require(answer["state"])
                    changed["state"] = String(state.dropLast()) + (state.last == "_" ? "A" : "_")
                    try await browser.open(changed, at: "callback/company")
                    browser.page.expect(400)

                    try await browser.open(answer, at: "callback/company")
                    #expect(browser.answer("error") == nil)
                    try await browser.open(answer, at: "callback/company")
                    #expect(browser.answer("error") == "refused", "the code is spent")
                    try await browser.open(["login": login], at: "provider/nobody")
                    browser.page.expect(400)
                    let troubles = server.troubles.take()
                    #expect(troubles.count == 2)
                    #expect(!troubles.contains { $0.contains(answer["code"] ?? "") })
                }
            }
        }
    }

    @Test("A second factor that was shown there counts where the settings say so")
    func secondFactor() async throws {
        try await IdentityProvider.with { company in
            let settings = company.settings { $0.secondFactors = ["mfa"] }
            try await TestServer.run({
                $0.openIDProviders = [settings]
                $0.secondFactorFor = .everybody
            }) { server in
                let app = try await OAuthApp(at: server)
                var browser = Browser(server)
                for (word, isAsked) in [("pwd", true), ("mfa", false)] {
                    browser.cookie = ""
                    try await browser.open(app.request())
                    let said = ("amr", JSONValue.array([.string(word)]))
                    try await visit(company, as: "1", named: "ada", &browser, [said])
                    #expect(browser.text.contains(#"name="code""#) == isAsked)
                    #expect(browser.text.contains(#"value="allow""#) != isAsked)
                }
            }
        }
    }

    @Test("A logout there ends our pages' sessions once, and the apps' where the settings say so")
    func logout() async throws {
        for endsChats in [false, true] {
            try await IdentityProvider.with { company in
                let settings = company.settings { $0.endsChats = endsChats }
                try await TestServer.run({ $0.openIDProviders = [settings] }) { server in
                    let alice = try await server.user("alice")
                    let accounts = AccountAdministration(server.accounts)
                    _ = try await accounts.link("alice", "company", "1", true)
                    var browser = Browser(server)
                    try await browser.logIn("alice")
                    #expect(browser.text.contains("My account"))
                    let path = "/_matrix/client/unstable/warbler/logout/company"
                    func tell(_ token: String) async throws -> TestResponse {
                        try await server.ask("POST", path, form(["logout_token": token]))
                    }
                    let claims = company.claims(of: "1", now: now)
                    try await tell(IdentityProvider.sign(claims)).expect(400)
                    #expect(server.troubles.take().count == 1, "that was no word of a logout")
                    let token = IdentityProvider.logoutToken(
                        of: "1",
                        by: company.issuer,
                        named: "j1",
                        now: now
                    )
                    try await tell(token).expect(200)
                    try await browser.open([:], at: "account")
                    #expect(browser.text.contains(#"name="password""#))
                    let status = try await alice.ask("GET", "/account/whoami").status
                    #expect(status == (endsChats ? 401 : 200))

                    try await browser.logIn("alice")
                    try await tell(token).expect(200)
                    try await browser.open([:], at: "account")
                    #expect(browser.text.contains("My account"), "it was told before")
                }
            }
        }
    }

    @Test("While the provider is down the page says so, and passwords work")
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
                #expect(server.troubles.take().count == 1)
            }
        }
    }
}
