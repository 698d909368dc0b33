package import MatrixModel
package import Primitives

/// A room member's profile for a member event, with the ID of the key that encrypts it.
package struct Member: Sendable, Hashable {
    package var userID: UserID
    package var keyID: UInt64
    package var displayName: String?
    package var avatarURL: String?
    package init(userID: UserID, keyID: UInt64, displayName: String?, avatarURL: String?) {
        self.userID = userID
        self.keyID = keyID
        self.displayName = displayName
        self.avatarURL = avatarURL
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(keyID)
        writer.optional(displayName)
        writer.optional(avatarURL)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        keyID = try reader.varint()
        displayName = try reader.optionalString()
        avatarURL = try reader.optionalString()
    }
}

/// A request for a new event. The leader adds the depth, references, hashes and signature.
package struct EventIntent: Hashable, Sendable {
    package var type: ByteString
    package var stateKey: ByteString?
    /// The content as a canonical JSON object.
    package var content: [UInt8]
    package var relation: Relation?
    package var redacts: EventID?
    /// For member events, the user whose profile is in the content.
    package var subject: Member?

    package init(
        type: ByteString,
        stateKey: ByteString? = nil,
        content: [UInt8],
        relation: Relation? = nil,
        redacts: EventID? = nil,
        subject: Member? = nil
    ) {
        self.type = type
        self.stateKey = stateKey
        self.content = content
        self.relation = relation
        self.redacts = redacts
        self.subject = subject
    }

    /// Creates a redaction without a reason.
    init(redacting target: EventID) {
        var content = JSONWriter()
        content.object { $0.member("redacts", target) }
        self.init(type: "m.room.redaction", content: content.finish(), redacts: target)
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(type)
        writer.optional(stateKey)
        writer.blob(content)
        writer.optional(relation?.kind)
        if let relation { writer.string(relation.eventID) }
        writer.optional(redacts)
        writer.bool(subject != nil)
        subject?.encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        type = try reader.string()
        stateKey = try reader.optionalString()
        content = Array(try reader.blob())
        if let kind: ByteString = try reader.optionalString() {
            relation = Relation(kind: kind, eventID: try reader.string())
        }
        redacts = try reader.optionalString()
        subject = try reader.bool() ? try Member(from: &reader) : nil
    }
}
