import GatewayTestSupport
import Testing

/// `Tests/EndToEnd/Media/test_url_previews.py` tests enabled previews, which need a network.
@Suite("URL previews")
struct URLPreviewTests {
    @Test("Both paths require an access token, and return 404 while previews are disabled")
    func disabled() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            for token: String? in [nil, alice.token] {
                let code = token == nil ? "M_MISSING_TOKEN" : "M_NOT_FOUND"
                let current = try await server.ask(
                    "GET",
                    "/_matrix/client/v1/media/preview_url?url=https://example.org/",
                    token: token
                )
                let legacy = try await server.ask(
                    "GET",
                    "/_matrix/media/v3/preview_url?url=https://example.org/",
                    token: token
                )
                #expect(current.errorCode == code)
                #expect(legacy.errorCode == code)
            }
        }
    }
}
