import Primitives
import Configuration
import GatewayCore
import GatewayTestSupport
import Testing

/// Tests of the organisation's name and logo on the web pages.
@Suite("Branding")
struct BrandingTests {
    @Test("A page shows the escaped name, and links to the logo below the path of the public URL")
    func nameAndLogo() async throws {
        let image: [UInt8] = [0xFF, 0xD8, 0xFF]
        try await TestServer.run {
            $0.publicBaseURL = "https://example.org/chat"
            $0.policies.server.publicBaseURL = $0.publicBaseURL
            $0.policies.branding.name = "<b>Northwind</b>"
            $0.policies = $0.policies.applying([.logo: [Base64.padded(image)]])
        } _: { server in
            let page = try await server.ask("GET", "/")
            #expect(page.text.contains("&lt;b&gt;Northwind&lt;/b&gt;"))
            #expect(page.text.contains("<img src=\"/chat/_matrix/client/unstable/warbler/logo?v="))
            let logo = try await server.ask("GET", "/_matrix/client/unstable/warbler/logo")
            #expect(logo.body == image)
            #expect(logo.head.contains("Content-Security-Policy: sandbox;"))
        }
    }

    @Test("Clients can discover the support contact")
    func supportContact() async throws {
        try await TestServer.run {
            $0.policies.branding.supportContact = "https://help.example.org"
        } _: { server in
            let response = try await server.ask("GET", "/.well-known/matrix/support")
            #expect(response.text == #"200 {"support_page":"https://help.example.org"}"#)
        }
    }
}
