import GatewayCore
import GatewayTestSupport
import Testing

/// Tests of the page at `/` under each configuration of the public URL.
@Suite("Landing page")
struct LandingPageTests {
    @Test("The page shows the escaped public URL, sets no cookie and has the strict policy")
    func address() async throws {
        try await TestServer.run {
            $0.publicBaseURL = "https://chat.example.org/<b>"
        } _: { server in
            let page = try await server.ask("GET", "/")
            page.expect(200)
            #expect(page.text.contains("<code>https://chat.example.org/&lt;b&gt;</code>"))
            #expect(!page.text.contains("<b>"))
            #expect(page.text.contains("<svg"))
            #expect(page.text.contains("/account\""))
            let head = page.head.lowercased()
            #expect(head.contains("default-src 'none'"))
            #expect(head.contains("frame-ancestors 'none'"))
            #expect(!head.contains("set-cookie"))
        }
    }

    @Test("A page that is opened without its parameters links to the landing page")
    func noDeadEnd() async throws {
        try await TestServer.run { server in
            let pages = [
                try await server.ask("GET", "/account"),
                try await server.ask("GET", "/invite"),
                try await server.ask("GET", "/link"),
                try await server.ask("GET", "/reset"),
                try await server.ask("GET", "/unsubscribe"),
                try await server.ask("GET", "/_matrix/client/unstable/warbler/sso"),
                try await server.ask("GET", "/_matrix/client/unstable/warbler/confirm"),
                try await server.ask("GET", "/_matrix/client/unstable/warbler/continue"),
                try await server.ask("GET", "/_matrix/client/unstable/warbler/console"),
                try await server.ask("GET", "/_matrix/client/unstable/warbler/device"),
                try await server.ask("GET", "/_matrix/client/unstable/warbler/account"),
                try await server.ask("GET", "/_matrix/client/unstable/warbler/link"),
                try await server.ask("GET", "/_matrix/client/unstable/warbler/callback/none"),
            ]
            for page in pages { #expect(page.text.contains("<a href=\"/\">Home page</a>")) }
        }
    }

    @Test("Without login pages, the page shows the address but does not link to My account")
    func withoutLoginPages() async throws {
        try await TestServer.run {
            $0.publicBaseURL = "http://chat.example.org"
            $0.isOAuthAdvertised = false
            $0.registration = .closed
        } _: { server in
            let page = try await server.ask("GET", "/")
            page.expect(200)
            #expect(page.text.contains("<code>http://chat.example.org</code>"))
            #expect(page.text.contains("ask the administrator"))
            #expect(!page.text.contains("/account\""))
        }
    }

    @Test("Without a public URL, the page names the missing setting and shows no QR code")
    func withoutPublicURL() async throws {
        try await TestServer.run {
            $0.publicBaseURL = nil
        } _: { server in
            let page = try await server.ask("GET", "/")
            page.expect(200)
            #expect(page.text.contains("server.public_base_url"))
            #expect(!page.text.contains("<svg"))
        }
    }
}
