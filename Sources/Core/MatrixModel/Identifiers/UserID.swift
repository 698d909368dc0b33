import Primitives

/// A user ID, `@localpart:server` (Matrix appendices, "User Identifiers").
///
/// Historical localparts are accepted: they may be empty and may contain any code point except `:`
/// and NUL. `isCompliant` and `isHistorical` classify them.
package struct UserID: MatrixIdentifier {
    package let raw: String

    package init?(_ text: String) {
        var text = text
        guard text.withUTF8({ $0.colonOfIdentifier(sigil: UInt8(ascii: "@")) }) != nil else {
            return nil
        }
        raw = text
    }

    package init(trusted text: String) { raw = text }

    /// Creates the ID of a new account. Returns nil unless the localpart follows the current
    /// grammar.
    package init?(new localpart: String, on server: ServerName) {
        let text = "@\(localpart):\(server.raw)"
        guard Self.isNewLocalpart(localpart[...]), text.utf8.count <= identifierBytesMax else {
            return nil
        }
        raw = text
    }

    /// Creates an ID that an application service has chosen. Returns nil unless the localpart
    /// follows the current or the historical grammar.
    package init?(historical localpart: String, on server: ServerName) {
        guard !localpart.utf8.contains(UInt8(ascii: ":")),
            let user = UserID("@\(localpart):\(server.raw)"), user.isCompliant || user.isHistorical
        else { return nil }
        self = user
    }

    /// The ID with its localpart in lower case.
    package var lowercased: UserID { UserID(trusted: "@\(localpart.lowercased()):\(serverName)") }

    package var localpart: Substring { splitIdentifier(raw)?.localpart ?? "" }

    package var serverName: Substring { splitIdentifier(raw)?.server ?? "" }

    package var server: ServerName { ServerName(trusted: String(serverName)) }

    /// Whether the localpart follows the current grammar: one or more of `a-z 0-9 . _ = - / +`.
    package var isCompliant: Bool { Self.isNewLocalpart(localpart) }

    /// Whether the localpart violates the current grammar but is visible ASCII. Clients still see
    /// such IDs everywhere.
    package var isHistorical: Bool {
        !isCompliant && !localpart.isEmpty && localpart.utf8.allSatisfy { (0x21...0x7E) ~= $0 }
    }

    private static func isNewLocalpart(_ text: Substring) -> Bool {
        !text.isEmpty
            && text.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"),
                    UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "="), UInt8(ascii: "-"),
                    UInt8(ascii: "/"), UInt8(ascii: "+"):
                    true
                default: false
                }
            }
    }
}
