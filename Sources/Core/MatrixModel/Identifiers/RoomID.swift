import Primitives

/// A room ID. It is `!opaque:server` up to room version 11. Since version 12 it is `!` and the
/// create event's reference hash in 43 characters of URL-safe Base64.
package struct RoomID: MatrixIdentifier, HashPartitioned {
    package static var canBeRoomID: Bool { true }

    package let raw: String

    package init?(_ text: String) {
        var text = text
        let isValid = text.withUTF8 { bytes in
            guard bytes.contains(UInt8(ascii: ":")) else {
                return bytes.first == UInt8(ascii: "!") && Base64.isHash(bytes.dropFirst())
            }
            return (bytes.colonOfIdentifier(sigil: UInt8(ascii: "!")) ?? 0) > 1
        }
        guard isValid else { return nil }
        raw = text
    }

    package init(trusted text: String) { raw = text }

    /// The ID of a room whose create event has this ID (room version 12 on).
    package init(create event: EventID) { raw = "!" + event.raw.withoutSigil }

    /// The server name, or nil if the ID is a hash.
    package var serverName: Substring? { splitIdentifier(raw)?.server }

    package var server: ServerName? { serverName.map { ServerName(trusted: String($0)) } }

    /// The text between the sigil and the server name, if any.
    package var opaque: Substring { splitIdentifier(raw)?.localpart ?? raw.withoutSigil }

    /// True when the ID is a hash (room version 12 on).
    package var isHash: Bool { !raw.utf8.contains(UInt8(ascii: ":")) }

    /// The create event's ID, when the room ID is its hash.
    package var createEventID: EventID? {
        isHash ? EventID(trusted: "$" + raw.withoutSigil) : nil
    }
}
