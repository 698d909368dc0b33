package import MatrixModel
package import Primitives

/// An event's content, split by how it is stored.
///
/// The clear part stays readable, because authorisation or visibility checks need it or the server
/// acts on it. The other parts are encrypted with the key of the sender or of the subject of a
/// member event.
package struct ContentParts: Hashable, Sendable {
    /// The three parts are canonical JSON objects, except that `subject` is empty if it has no
    /// members.
    package var clear: [UInt8]
    package var sender: [UInt8]
    package var subject: [UInt8]

    package static let emptyObject = Array("{}".utf8)
    private static let clearTypes: Set<ByteString> = [
        "m.room.create", "m.room.join_rules", "m.room.power_levels",
        "m.room.history_visibility", "m.room.server_acl", "m.room.tombstone",
        "m.room.third_party_invite",
        // If this content were erased with its sender, new members would send plain text.
        "m.room.encryption",
    ]
    /// These include all keys that a redaction preserves in a member event, because the event ID
    /// could not be computed without them.
    private static let clearMemberKeys: Set<ByteString> = [
        "membership", "join_authorised_via_users_server", "third_party_invite",
    ]
    private static let subjectMemberKeys: Set<ByteString> = ["displayname", "avatar_url"]

    /// Splits an event's content.
    ///
    /// - Parameter content: A canonical JSON object.
    package init(
        type: ByteString,
        sender: UserID,
        stateKey: ByteString?,
        content: [UInt8],
        in version: RoomVersion
    ) {
        if Self.clearTypes.contains(type) {
            self.init(clear: content, sender: Self.emptyObject)
        } else if type == "m.room.member", let stateKey {
            self.init(splitting: content, clear: Self.clearMemberKeys) {
                stateKey != ByteString(sender) && Self.subjectMemberKeys.contains($0)
            }
        } else if type == "m.room.redaction" {
            self.init(splitting: content, clear: ["redacts"]) { _ in false }
        } else if type == "m.room.retention", stateKey != nil {
            // If the lifetime were erased with its sender, messages could expire early.
            self.init(splitting: content, clear: ["max_lifetime"]) { _ in false }
        } else if type == "m.room.aliases", version.keptContent[type.raw] != nil {
            // Content that survives a redaction must be readable without a key.
            self.init(splitting: content, clear: ["aliases"]) { _ in false }
        } else {
            self.init(clear: Self.emptyObject, sender: content)
        }
    }

    private init(clear: [UInt8], sender: [UInt8]) {
        self.clear = clear
        self.sender = sender
        subject = []
    }

    private init(
        splitting content: [UInt8],
        clear clearKeys: Set<ByteString>,
        subject isSubject: (ByteString) -> Bool
    ) {
        var clear = JSONWriter()
        var sender = JSONWriter()
        var subject = JSONWriter()
        var hasSubject = false
        clear.beginObject()
        sender.beginObject()
        subject.beginObject()
        if let document = try? JSONDocument(parsing: content) {
            for member in document.root.members {
                let key = ByteString(member.key)
                if clearKeys.contains(key) {
                    clear.key(key)
                    clear.raw(member.value.rawBytes)
                } else if isSubject(key) {
                    hasSubject = true
                    subject.key(key)
                    subject.raw(member.value.rawBytes)
                } else {
                    sender.key(key)
                    sender.raw(member.value.rawBytes)
                }
            }
        }
        clear.endObject()
        sender.endObject()
        subject.endObject()
        self.clear = clear.finish()
        self.sender = sender.finish()
        self.subject = hasSubject ? subject.finish() : []
    }
}

/// The layout identifiers of encrypted content parts. They are authenticated with the ciphertext,
/// so that one part cannot be substituted for another.
package enum SealedSchema {
    /// 16 bytes of salt, then a JSON object.
    package static let sender: UInt16 = 1
    /// A JSON object.
    package static let subject: UInt16 = 2
    /// A `DelayedEvent` with its version.
    package static let delayedEvent: UInt16 = 3
}
