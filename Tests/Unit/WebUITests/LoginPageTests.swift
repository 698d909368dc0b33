import GatewayCore
import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of the security, error handling and languages of the login page.
@Suite("Login page")
struct LoginPageTests {
    @Test(
        "The page loads no external resources, cannot be framed and restricts its form targets"
    )
    func locked() async throws {
        try await TestServer.run { server in
            var browser = Browser(server)
            try await browser.open(try await OAuthApp(at: server).request())
            let policy = try #require(browser.header("Content-Security-Policy"))
            for part in [
                "default-src 'none'", "frame-ancestors 'none'", "base-uri 'none'",
                "form-action 'self' com.example.pigeon:;",
            ] {
                #expect(policy.contains(part))
            }
            #expect(browser.header("X-Frame-Options") == "DENY")
            #expect(browser.header("Cache-Control") == "no-store")
            #expect(!browser.text.contains("<script"))
            #expect(!browser.text.contains("http"))
            let cookie = try #require(browser.header("Set-Cookie"))
            #expect(cookie.contains("HttpOnly; SameSite=Lax"))
        }
        try await TestServer.run {
            $0.publicBaseURL = "https://chat.example.org"
        } _: { server in
            var browser = Browser(server)
            try await browser.open(try await OAuthApp(at: server).request())
            #expect(browser.cookie.hasPrefix("__Host-"))
            #expect(browser.header("Set-Cookie")?.hasSuffix("; Secure") == true)
        }
    }

    @Test("An invalid authorisation request never causes a redirect")
    func links() async throws {
        try await TestServer.run { server in
            let app = try await OAuthApp(at: server)
            for changes in [
                ["client_id": "Element"], ["client_id": ""], ["redirect_uri": "https://evil.org/"],
                ["redirect_uri": ""], ["scope": "openid"], ["response_type": "token"],
                ["code_challenge": ""], ["code_challenge_method": "plain"], ["prompt": "none"],
            ] {
                var browser = Browser(server)
                try await browser.open(app.request(changes))
                browser.page.expect(changes["prompt"] == nil ? 400 : 200)
                #expect(browser.header("Location") == nil)
                #expect(!browser.text.contains("evil.org"))
            }
        }
    }

    @Test("Declining redirects with access_denied, both before and after the password step")
    func refused() async throws {
        try await TestServer.run { server in
            _ = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            for hasPassword in [false, true] {
                var browser = Browser(server)
                try await browser.open(app.request())
                if hasPassword {
                    try await browser.send(["user": "alice", "password": "secret-alice"])
                }
                try await browser.send(["answer": "refuse"])
                browser.page.expect(303)
                #expect(browser.answer("error") == "access_denied")
                #expect(browser.answer("state") == "s")
                #expect(browser.answer("code") == nil)
            }
        }
    }

    @Test("A form is accepted only from the browser and origin in which it was shown")
    func forged() async throws {
        try await TestServer.run { server in
            _ = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            var victim = Browser(server)
            try await victim.open(app.request())
            var attacker = Browser(server)
            try await attacker.open(app.request())
            try await attacker.send(["user": "alice", "password": "secret-alice"])

            // This submits the attacker's partly completed login in the victim's browser.
            var forged = victim
            try await forged.send(["login": attacker.hidden, "answer": "allow"])
            forged.page.expect(400)
            // This submits the form without cookies.
            var naked = attacker
            naked.cookie = ""
            try await naked.send(["answer": "allow"])
            naked.page.expect(400)
            for origin in ["https://evil.org", "http://localhost:9", "null"] {
                var other = attacker
                other.fields = ["Origin: \(origin)"]
                try await other.send(["answer": "allow"])
                other.page.expect(400)
                #expect(other.header("Location") == nil)
            }
            // Two tabs of one browser share one cookie, and both logins can continue.
            var tab = attacker
            try await tab.open(app.request(["state": "other"]))
            #expect(tab.cookie == attacker.cookie)
            attacker.fields = ["Origin: http://localhost:8008"]
            try await attacker.send(["answer": "allow"])
            attacker.page.expect(303)
            // Sending consent does not bypass the password step.
            try await tab.send(["answer": "allow"])
            tab.page.expect(403)
        }
    }

    @Test("A wrong password shows an error, escapes the username and allows another attempt")
    func wrong() async throws {
        try await TestServer.run { server in
            _ = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            for name in ["alice", "nobody", #""><script>x</script>"#] {
                var browser = Browser(server)
                try await browser.open(app.request())
                try await browser.send(["user": name, "password": "wrong"])
                browser.page.expect(403)
                #expect(
                    browser.text.contains(#"<p id="problem" role="alert">Incorrect username or"#)
                )
                #expect(!browser.text.contains("<script"))
                try await browser.send(["user": "alice", "password": "secret-alice"])
                browser.page.expect(200)
            }
        }
    }

    @Test("Registration with a password over 512 bytes reports that the password is too long")
    func longPassword() async throws {
        try await TestServer.run { server in
            var browser = Browser(server)
            try await browser.open(try await OAuthApp(at: server).request(["prompt": "create"]))
            let long = String(repeating: "x", count: 513)
            try await browser.send(
                ["answer": "register", "user": "bob", "password": long],
                to: "register"
            )
            browser.page.expect(400)
            #expect(browser.text.contains("This password is too long."))
        }
    }

    @Test("Failed logins on the page and at POST /login share one rate limit")
    func guesses() async throws {
        let slow = GatewaySettings.Rate(perSecond: 0.01, burst: 3)
        try await TestServer.run {
            $0.rates[.failedLogin] = slow
        } _: { server in
            _ = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            var browser = Browser(server)
            try await browser.open(app.request())
            let guess = #"{"type":"m.login.password","user":"alice","password":"wrong"}"#
            for _ in 0..<2 {
                try await server.ask("POST", "/_matrix/client/v3/login", guess).expect(403)
            }
            try await browser.send(["user": "alice", "password": "wrong"])
            browser.page.expect(403)
            try await browser.send(["user": "alice", "password": "secret-alice"])
            browser.page.expect(429)
            #expect(browser.text.contains("Try again in "))
            #expect(browser.header("Retry-After") != nil)
            try await server.ask("POST", "/_matrix/client/v3/login", guess).expect(429)
        }
    }

    @Test(
        "The page uses the language that the client requests, or else the browser's language",
        arguments: [
            ("de-AT,en;q=0.5", "", "de", "Passwort"), ("xx, zh-CN", "", "zh", "密码"),
            ("xx", "", "en", "Password"), ("en", "xx zh-TW", "zh", "密码"),
        ]
    )
    func language(accepted: String, requested: String, code: String, word: String) async throws {
        try await TestServer.run { server in
            var browser = Browser(server)
            browser.fields = ["Accept-Language: \(accepted)"]
            let app = try await OAuthApp(at: server)
            try await browser.open(app.request(["ui_locales": requested]))
            #expect(browser.text.contains(#"<html lang="\#(code)">"#))
            #expect(browser.text.contains(word))
            // The next page keeps the same language.
            try await browser.send(["user": "nobody", "password": "x"])
            #expect(browser.text.contains(#"<html lang="\#(code)">"#))
        }
    }

    @Test("A client's name is escaped and cannot inject HTML")
    func names() async throws {
        try await TestServer.run { server in
            // The name also cannot close the surrounding quotation marks or reverse the text
            // direction.
            let app = try await OAuthApp(at: server, named: "<b>Element</b> & \"Co”\u{202E}")
            var browser = Browser(server)
            try await browser.open(app.request())
            #expect(browser.text.contains("&lt;b&gt;Element&lt;/b&gt; &amp; Co"))
        }
    }
}
