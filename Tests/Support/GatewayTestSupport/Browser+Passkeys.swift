package import MatrixModel
import Testing

extension Browser {
    /// What the page's script would have a passkey do.
    package func wish() throws -> JSONValue {
        let start = try #require(text.ranges(of: "data-wish=\"").first?.upperBound, "\(text)")
        var json = String(text[start...].prefix { $0 != "\"" })
        for (name, letter) in [("&quot;", "\""), ("&#39;", "'"), ("&lt;", "<"), ("&amp;", "&")] {
            json = json.replacing(name, with: letter)
        }
        return try JSONValue(parsing: Array(json.utf8))
    }

    /// Adds a passkey in My account, where somebody is logged in.
    package mutating func add(_ passkey: SoftPasskey, named name: String) async throws {
        try await send(["do": "beginPasskey"], to: "account")
        page.expect(200)
        let answer = passkey.made(for: try wish())
        try await send(["do": "addPasskey", "name": name, "passkey": answer], to: "account")
    }
}
