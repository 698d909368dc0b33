import MatrixModel
import MatrixRules
import Primitives
import Sync

/// A field of a state event that responses copy into a field of their own.
///
/// Clients remove a value by sending an empty string, and old events may contain anything. A strict
/// client rejects a whole response for one malformed alias or URI, so such values count as absent.
struct StateField: Sendable {
    let type: ByteString
    let key: String
    var isValid: @Sendable (String) -> Bool = { !$0.isEmpty }

    static let name = Self(type: "m.room.name", key: "name")
    static let topic = Self(type: "m.room.topic", key: "topic")
    static let alias = Self(type: "m.room.canonical_alias", key: "alias") { RoomAlias($0) != nil }
    static let avatar = Self(type: "m.room.avatar", key: "url") { EventContent.isMediaURI($0) }
    static let roomType = Self(type: "m.room.create", key: "type")
    static let encryption = Self(type: "m.room.encryption", key: "algorithm")
    static let displayName = Self(type: "m.room.member", key: "displayname")
    static let memberAvatar = Self(
        type: "m.room.member",
        key: "avatar_url",
        isValid: avatar.isValid
    )

    /// Returns the field's value in event content, or nil if the value is absent or invalid.
    func value(in content: JSONView?) -> String? {
        content?[key]?.string.flatMap { isValid($0) ? $0 : nil }
    }
}

extension RenderedEvent {
    func text(_ field: StateField) -> String? {
        field.value(in: try? JSONDocument(parsing: content).root)
    }
}

extension RoomRows {
    /// Returns the valid value of a field in the room's current state.
    func text(_ field: StateField, _ stateKey: ByteString = "") throws -> String? {
        try currentState(field.type, stateKey)?.text(field)
    }
}
