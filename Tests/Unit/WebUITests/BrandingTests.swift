import GatewayCore
import GatewayTestSupport
import Testing

/// Tests of the organisation's name and logo on the web pages.
@Suite("Branding")
struct BrandingTests {
    @Test("A page shows the escaped name, and links to the logo below the path of the public URL")
    func nameAndLogo() async throws {
        try await TestServer.run {
            $0.publicBaseURL = "https://example.org/chat"
            $0.organisationName = "<b>Northwind</b>"
            $0.logo = Branding.Logo(bytes: [1, 2, 3], mediaType: "image/png")
        } _: { server in
            let page = try await server.ask("GET", "/")
            #expect(page.text.contains("&lt;b&gt;Northwind&lt;/b&gt;"))
            #expect(page.text.contains("<img src=\"/chat/_matrix/client/unstable/warbler/logo?v="))
            let logo = try await server.ask("GET", "/_matrix/client/unstable/warbler/logo")
            #expect(logo.body == [1, 2, 3])
            #expect(logo.head.contains("Content-Security-Policy: sandbox;"))
        }
    }
}
