package import MatrixModel
import Testing

/// Helpers that let the test browser use passkeys.
extension Browser {
    /// Returns the WebAuthn options that the page's script would pass to the authenticator.
    package func passkeyOptions() throws -> JSONValue {
        let start = try #require(text.ranges(of: "data-wish=\"").first?.upperBound, "\(text)")
        var json = String(text[start...].prefix { $0 != "\"" })
        for (name, character) in [("&quot;", "\""), ("&#39;", "'"), ("&lt;", "<"), ("&amp;", "&")] {
            json = json.replacing(name, with: character)
        }
        return try JSONValue(parsing: Array(json.utf8))
    }

    /// Adds a passkey in My account. A user must be logged in, and keeps their devices.
    package mutating func add(_ passkey: SoftPasskey, named name: String) async throws {
        try await send(["do": "beginPasskey"], to: "account")
        page.expect(200)
        let credential = passkey.made(for: try passkeyOptions())
        try await send(
            ["do": "addPasskey", "name": name, "passkey": credential, "keep_devices": "yes"],
            to: "account"
        )
    }
}
