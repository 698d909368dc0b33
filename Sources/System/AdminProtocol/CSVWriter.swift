import Homeserver
import MatrixModel
import Platform
import Primitives

/// A writer of CSV files (RFC 4180) that are safe to open in a spreadsheet or to print.
package enum CSVWriter {
    private static let formulaStarts = Set("=+-@＝＋－＠".unicodeScalars)

    /// Returns a file without a final line break. It starts with the byte order mark by which Excel
    /// recognises UTF-8.
    package static func text(_ rows: [[String]]) -> String {
        "\u{FEFF}" + rows.map { $0.map(cell).joined(separator: ",") }.joined(separator: "\r\n")
    }

    /// Quotes a value, replaces its control characters, and puts an apostrophe before a formula.
    private static func cell(_ value: String) -> String {
        var (text, isAtStart) = ("\"", true)
        for original in value.unicodeScalars {
            let scalar = original.properties.generalCategory == .control ? " " : original
            if isAtStart, formulaStarts.contains(scalar) { text += "'" }
            if scalar == "\"" { text += "\"" }
            text.unicodeScalars.append(scalar)
            // In many locales, Excel starts a new cell at a semicolon despite the quotes.
            if scalar != "\"", !scalar.properties.isWhitespace { isAtStart = scalar == ";" }
        }
        return text + "\""
    }

    /// Removes the apostrophes with which an export disables formulas.
    package static func unescaped(_ value: String) -> String {
        var (text, isAtStart) = ("", true)
        var rest = value.unicodeScalars[...]
        while let scalar = rest.popFirst() {
            if isAtStart, scalar == "'", let next = rest.first, formulaStarts.contains(next) {
                continue
            }
            text.unicodeScalars.append(scalar)
            if scalar != "\"", !scalar.properties.isWhitespace { isAtStart = scalar == ";" }
        }
        return text
    }

    /// The columns of an export of accounts.
    package static let userColumns = [
        "username", "display_name", "email", "groups", "role", "status", "mfa_enabled",
        "created_at", "last_active_at", "kind", "expires", "region",
    ]

    /// Returns the export of a list of accounts.
    package static func text(of users: [UserSummary]) -> String {
        let rows = users.map { user -> [String] in
            [
                String(user.userID.localpart), user.displayName ?? "", user.email ?? "",
                user.groups.joined(separator: ";"), user.role, user.status.rawValue,
                "\(user.mfaEnabled)", time(user.createdAt), time(user.lastActiveAt),
                user.kind?.rawValue ?? "", time(user.expiresAt), user.region ?? "",
            ]
        }
        return text([userColumns] + rows)
    }

    /// Returns the export of a list of rooms.
    package static func text(of rooms: [RoomSummary]) -> String {
        let header = [
            "room_id", "name", "alias", "kind", "joined_members", "events", "last_active_at",
            "encrypted", "region", "retention", "held", "archived", "erased",
        ]
        let rows = rooms.map { room -> [String] in
            [
                room.roomID.raw, room.name ?? "", room.alias ?? "", room.kind.rawValue,
                "\(room.joinedMembers)", "\(room.events)", time(room.lastActiveAt),
                "\(room.encrypted)", room.region ?? "", room.retention, "\(room.held)",
                "\(room.archived)", "\(room.erased)",
            ]
        }
        return text([header] + rows)
    }

    private static func time(_ milliseconds: Int64?) -> String {
        milliseconds.map { utc(WallTime(milliseconds: UInt64(clamping: $0))) } ?? ""
    }
}
