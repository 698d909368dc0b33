import GatewayTestSupport
import Homeserver
import MatrixModel
import Primitives
import Testing

/// Tests of the My account page.
@Suite("My account")
struct AccountPageTests {
    @Test("The page lists the user's devices and can log out one device or all of them")
    func devices() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let second = try await alice.secondDevice()
            var browser = Browser(server)
            try await browser.logIn("alice")
            browser.page.expect(200)
            let device = try #require(try await second.get("/account/whoami")["device_id"]?.string)
            #expect(browser.text.contains(device))
            try await browser.send(["do": "removeDevice", "device": device], to: "account")
            browser.page.expect(200)
            try await second.ask("GET", "/account/whoami").expect(401, "M_UNKNOWN_TOKEN")
            try await alice.ask("GET", "/account/whoami").expect(200)

            var other = Browser(server)
            try await other.logIn("alice")
            #expect(other.text.contains("My account"))
            try await browser.send(["do": "leaveEverywhere"], to: "account")
            try await alice.ask("GET", "/account/whoami").expect(401, "M_UNKNOWN_TOKEN")
            try await other.open([:], at: "account")
            #expect(other.text.contains(#"name="password""#), "other browsers are logged out, too")
        }
    }

    @Test("Changing the password invalidates the old password, devices and other browser sessions")
    func password() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            var (browser, other) = (Browser(server), Browser(server))
            try await browser.logIn("alice")
            try await other.logIn("alice")
            try await browser.send(["do": "changePassword", "new": "short"], to: "account")
            browser.page.expect(400)
            let new = "horse battery staple"
            try await browser.send(["do": "changePassword", "new": new], to: "account")
            browser.page.expect(200)
            try await browser.open([:], at: "account")
            #expect(browser.text.contains("My account"))
            try await other.open([:], at: "account")
            #expect(!other.text.contains("My account"))
            try await alice.ask("GET", "/account/whoami").expect(401)
            try await other.send(["user": "alice", "password": "secret-alice"])
            other.page.expect(403)
            try await other.send(["user": "alice", "password": new])
            other.page.expect(303)
        }
    }

    @Test(
        "The errors for a long password and for too many app passwords use the page's language",
        arguments: [("de", "zu lang", "höchstens 50 App-Passwörter"), ("zh", "过长", "最多只能创建 50 个")]
    )
    func limits(language: String, tooLong: String, tooMany: String) async throws {
        try await TestServer.run { server in
            _ = try await server.user("alice")
            var browser = Browser(server)
            browser.fields = ["Accept-Language: \(language)"]
            try await browser.logIn("alice")
            let long = String(repeating: "x", count: 513)
            try await browser.send(["do": "changePassword", "new": long], to: "account")
            browser.page.expect(400)
            #expect(browser.text.contains(tooLong))
            for _ in 0...Factors.appPasswordsMax {
                try await browser.send(["do": "addAppPassword", "name": "Bot"], to: "account")
            }
            browser.page.expect(400)
            #expect(browser.text.contains(tooMany))
        }
    }

    @Test("A form is rejected without the cookie, from another origin, or without a valid action")
    func forged() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            var browser = Browser(server)
            try await browser.logIn("alice")
            var foreign = browser
            foreign.fields = ["Origin: https://evil.org"]
            try await foreign.send(["do": "leaveEverywhere"], to: "account")
            foreign.page.expect(400)
            foreign = browser
            foreign.cookie = ""
            try await foreign.send(["do": "leaveEverywhere"], to: "account")
            #expect(foreign.text.contains(#"name="password""#))
            try await browser.send(["do": "everything"], to: "account")
            browser.page.expect(400)
            try await browser.send(["do": "close", "sure": "alice"], to: "account")
            browser.page.expect(400)
            try await alice.ask("GET", "/account/whoami").expect(200)
            try await browser.send(["do": "close", "sure": alice.id], to: "account")
            #expect(browser.text.contains("<h1>Your account has been deactivated</h1>"))
            try await alice.ask("GET", "/account/whoami").expect(401)
        }
    }

    @Test("Cross-signing keys can be replaced only after the user approves the reset on the page")
    func reset() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            func upload(_ seed: UInt8) async throws -> TestResponse {
                try await alice.ask(
                    "POST",
                    "/keys/device_signing/upload",
                    #"{"master_key":\#(crossSigningKey(of: alice.id, seed: seed))}"#
                )
            }
            try await upload(1).expect(200)
            let refusal = try await upload(2).expect(401)
            #expect(
                refusal["params"]?["m.oauth"]?["url"]?.string?.hasSuffix("cross_signing_reset")
                    == true
            )
            var browser = Browser(server)
            try await browser.open(["action": "org.matrix.cross_signing_reset"], at: "account")
            try await browser.send(["user": "alice", "password": "secret-alice"])
            browser.page.expect(303)
            try await upload(2).expect(401)
            try await browser.send(
                ["do": "allowReset", "device": try await alice.device],
                to: "account"
            )
            browser.page.expect(200)
            try await upload(2).expect(200)
        }
    }

    private func crossSigningKey(of user: String, seed: UInt8) -> String {
        let key = Base64.encode([UInt8](repeating: seed, count: 32))
        return #"{"user_id":"\#(user)","usage":["master"],"keys":{"ed25519:\#(key)":"\#(key)"}}"#
    }
}
