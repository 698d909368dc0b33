import Accounts
import Configuration
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Primitives
import Queries
import Testing

/// Tests of account locking, invitation and recovery links, legacy SSO login and registration on
/// the login page.
@Suite("Account access")
struct AccessTests {
    @Test(
        "A locked user keeps their session, receives M_USER_LOCKED, and can continue once unlocked"
    )
    func locked() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let accounts = AccountAdministration(server.accounts)
            async let waiting = alice.ask("GET", "/sync?timeout=30000")
            _ = try await waiting
            _ = try await accounts.lock("alice", true)
            let refusal = try await alice.ask("GET", "/joined_rooms").expect(401, "M_USER_LOCKED")
            #expect(refusal["soft_logout"]?.bool == true)
            let login = #"{"type":"m.login.password","user":"alice","password":"secret-alice"}"#
            try await server.ask("POST", "/_matrix/client/v3/login", login)
                .expect(401, "M_USER_LOCKED")
            var browser = Browser(server)
            try await browser.open([:], at: "account")
            try await browser.send(["user": "alice", "password": "secret-alice"])
            #expect(browser.text.contains("is locked"))
            try await browser.open([:], at: "account")
            _ = try await accounts.lock("alice", false)
            try await browser.send(["user": "alice", "password": "secret-alice"])
            browser.page.expect(303)
            _ = try await accounts.lock("alice", true)
            try await browser.send(["do": "leaveEverywhere"], to: "account")
            #expect(browser.text.contains("is locked"))
            try await alice.ask("GET", "/joined_rooms").expect(401, "M_USER_LOCKED")
            _ = try await accounts.lock("alice", false)
            try await alice.ask("GET", "/joined_rooms").expect(200)
            _ = try await accounts.lock("alice", true)
            try await alice.ask("POST", "/logout", "{}").expect(200)
        }
    }

    @Test("An invitation link creates the named account and works only once")
    func invited() async throws {
        try await TestServer.run { server in
            let accounts = AccountAdministration(server.accounts)
            let link = try await accounts.invite("carol")
            let text = String(link.drop { $0 != "=" }.dropFirst())
            var browser = Browser(server)
            try await browser.open(["token": text], at: "link")
            browser.page.expect(200)
            #expect(browser.text.contains("@carol:"))
            try await browser.send(["token": text, "password": "123456"], to: "link")
            browser.page.expect(400)
            let password = "horse battery staple"
            try await browser.send(["token": text, "password": password], to: "link")
            browser.page.expect(303)
            try await browser.open([:], at: "account")
            #expect(browser.text.contains("My account"))
            try await browser.open(["token": text], at: "link")
            browser.page.expect(400)
            try await browser.open(["token": String(text.dropLast()) + "A"], at: "link")
            browser.page.expect(400)
        }
    }

    @Test("Only the chosen password completes an invitation that was interrupted, and only once")
    func interruptedInvitation() async throws {
        try await TestServer.run { server in
            let accounts = AccountAdministration(server.accounts)
            let link = try await accounts.invite("carol", email: "carol@corp.example")
            let text = String(link.drop { $0 != "=" }.dropFirst())
            let (user, row) = try #require(try await accounts.invitations().first)
            let fields = ["token": text, "password": "horse battery staple"]
            var browser = Browser(server)
            try await browser.open(["token": text], at: "link")
            try await browser.send(fields, to: "link")
            // These commands leave the state of a crash directly after the account's creation.
            let invitation = SetInvitation(InvitationSet(userID: user, row: row))
            _ = try await server.gateway.perform(.setInvitation(invitation), in: .control)
            try await EmailDirectory(server.accounts).set(nil, of: accounts.find("carol"))
            try await browser.send(
                ["token": text, "password": "another long password"],
                to: "link"
            )
            browser.page.expect(403)
            for status in [303, 400] {
                try await browser.send(fields, to: "link")
                browser.page.expect(status)
            }
            #expect(try await accounts.find("carol").email() == "carol@corp.example")
        }
    }

    @Test("A user who lost all credentials sets a new password with a single-use recovery link")
    func recovered() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let accounts = AccountAdministration(server.accounts)
            var links: [String] = []
            for _ in 0..<2 {
                let link = try #require(try await accounts.recover("alice"))
                links.append(String(link.drop { $0 != "=" }.dropFirst()))
            }
            // Recovery removes the second factor, so it must also invalidate a password that may
            // have been stolen.
            let login = #"{"type":"m.login.password","user":"alice","password":"secret-alice"}"#
            try await server.ask("POST", "/_matrix/client/v3/login", login).expect(403)
            var browser = Browser(server)
            try await browser.open(["token": links[0]], at: "link")
            browser.page.expect(400)
            try await browser.open(["token": links[1]], at: "link")
            try await browser.send(
                ["token": links[1], "password": "horse battery staple"],
                to: "link"
            )
            browser.page.expect(303)
            try await alice.ask("GET", "/account/whoami").expect(401)
            for link in links {
                try await browser.open(["token": link], at: "link")
                browser.page.expect(400)
            }
        }
    }

    @Test("A legacy SSO client receives a single-use login token after the user consents")
    func olderClient() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let path = "/_matrix/client/v3/login/sso/redirect?redirectUrl="
            let redirect = try await server.ask("GET", path + "http%3A%2F%2Flocalhost%3A9%2Fsso")
            redirect.expect(302)
            #expect(redirect.head.contains("warbler/sso?redirectUrl=http%3A%2F%2Flocalhost"))
            var browser = Browser(server)
            for bad in ["javascript:alert(1)", "http://evil.org/", "data:text/html,x", ""] {
                try await browser.open(["redirectUrl": bad], at: "sso")
                browser.page.expect(400)
            }
            try await browser.open(["redirectUrl": "http://localhost:9/sso"], at: "sso")
            try await browser.send(["user": "alice", "password": "secret-alice"])
            try await browser.send(["answer": "allow"])
            let token = try #require(browser.answer("loginToken"))
            let login = #"{"type":"m.login.token","token":"\#(token)"}"#
            let loginResponse = try await server.ask("POST", "/_matrix/client/v3/login", login)
                .expect(200)
            #expect(loginResponse["user_id"]?.string == alice.id)
            try await server.ask("POST", "/_matrix/client/v3/login", login).expect(403)
        }
    }

    @Test(
        "When a password is not sufficient, only the account's owner can confirm a request in the browser"
    )
    func confirmed() async throws {
        try await TestServer.run {
            $0.policies.server.secondFactorFor = .administrators
        } _: { server in
            let alice = try await server.user("alice", as: .support)
            _ = try await server.user("bob")
            let body =
                #"{"auth":{"type":"m.login.password","user":"alice","password":"secret-alice"}}"#
            let own = try await alice.get("/account/whoami")["device_id"]?.string
            let device = "/devices/" + (try #require(own))
            try await alice.ask("DELETE", device, body).expect(401, "M_UNRECOGNIZED")
            let asked = try await alice.ask("DELETE", device, "{}").expect(401)
            #expect(asked["flows"] == [["stages": ["m.login.sso"]]])
            let session = try #require(asked["session"]?.string)
            let again = #"{"auth":{"session":"\#(session)"}}"#
            var browser = Browser(server)
            for name in ["bob", "alice"] {
                try await alice.ask("DELETE", device, again).expect(401)
                try await browser.open(["session": session], at: "confirm")
                try await browser.send(["user": name, "password": "secret-\(name)"])
                guard name == "alice" else { continue }
                let phone = try Phone(reading: browser)
                try await browser.send(["code": phone.code(), "keep_devices": "yes"])
                try await browser.send(["answer": "written"])
                #expect(browser.text.contains("Sign out devices"))
                try await browser.send(["answer": "allow"])
                browser.page.expect(200)
            }
            try await alice.ask("DELETE", device, again).expect(200)
        }
    }

    @Test("A new user can register during an OAuth login if registration is enabled")
    func registered() async throws {
        try await TestServer.run {
            $0.registration = .token("let me in")
        } _: { server in
            let app = try await OAuthApp(at: server)
            var browser = Browser(server)
            try await browser.open(app.request(["prompt": "create"]))
            var answers = [
                "answer": "register", "user": "Dora", "password": "horse battery staple",
            ]
            try await browser.send(answers, to: "register")
            browser.page.expect(401)
            answers["token"] = "let me in"
            try await browser.send(answers, to: "register")
            browser.page.expect(200)
            #expect(browser.text.contains("@dora:"))
            try await browser.send(["answer": "allow"])
            let code = try #require(browser.answer("code"))
            try await app.tokens(for: code).expect(200)
        }
    }
}
