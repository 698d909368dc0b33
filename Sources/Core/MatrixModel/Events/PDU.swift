/// A decoded event in the federation format, without `unsigned` (Server-Server API, "PDUs").
///
/// The salt is an extra top-level key that the content hash covers and redaction removes. It
/// prevents an attacker from confirming a guess of a short erased text.
package struct PDU: Hashable, Sendable {
    package let eventID: EventID
    package let roomID: RoomID
    package let type: String
    package let stateKey: String?
    package let sender: UserID
    /// Milliseconds since 1970.
    package let originServerTimestamp: Int64
    package let depth: Int64
    package let prevEvents: [EventID]
    package let authEvents: [EventID]
    /// The event that this one redacts, in room versions that store it outside the content.
    package let redacts: EventID?
    /// Canonical JSON object.
    package let content: [UInt8]
    /// SHA-256, 32 bytes.
    package let contentHash: [UInt8]
    package var signatures: [EventSignature]
    /// 16 bytes, or none for an event that was redacted or came from another server.
    package let salt: [UInt8]

    package init(
        eventID: EventID,
        roomID: RoomID,
        type: String,
        stateKey: String?,
        sender: UserID,
        originServerTimestamp: Int64,
        depth: Int64,
        prevEvents: [EventID],
        authEvents: [EventID],
        redacts: EventID? = nil,
        content: [UInt8],
        contentHash: [UInt8],
        signatures: [EventSignature],
        salt: [UInt8]
    ) {
        self.eventID = eventID
        self.roomID = roomID
        self.type = type
        self.stateKey = stateKey
        self.sender = sender
        self.originServerTimestamp = originServerTimestamp
        self.depth = depth
        self.prevEvents = prevEvents
        self.authEvents = authEvents
        self.redacts = redacts
        self.content = content
        self.contentHash = contentHash
        self.signatures = signatures
        self.salt = salt
    }

    package var isState: Bool { stateKey != nil }

    /// Largest canonical PDU, signatures included.
    package static let bytesMax = 65_536
    package static let saltCount = 16
    package static let prevEventsMax = 20
    package static let authEventsMax = 10
}

/// One server's signature on an event.
package struct EventSignature: Hashable, Sendable {
    package let server: ServerName
    /// `ed25519:version`.
    package let keyID: String
    /// 64 bytes.
    package let bytes: [UInt8]

    package init(server: ServerName, keyID: String, bytes: [UInt8]) {
        self.server = server
        self.keyID = keyID
        self.bytes = bytes
    }
}

/// An event before it is hashed and signed.
package struct EventDraft: Hashable, Sendable {
    /// Nil only for a create event in room version 12 or later, whose hash is the room ID.
    package var roomID: RoomID?
    package var type: String
    package var stateKey: String?
    package var sender: UserID
    /// Milliseconds since 1970.
    package var originServerTimestamp: Int64
    package var depth: Int64
    package var prevEvents: [EventID]
    package var authEvents: [EventID]
    /// The event that this one redacts. The content also contains it, for newer room versions.
    package var redacts: EventID?
    /// Must be a canonical JSON object: `JSONView.canonical()` of what the client sent.
    package var content: [UInt8]

    package init(
        roomID: RoomID?,
        type: String,
        stateKey: String? = nil,
        sender: UserID,
        originServerTimestamp: Int64,
        depth: Int64,
        prevEvents: [EventID],
        authEvents: [EventID],
        redacts: EventID? = nil,
        content: [UInt8]
    ) {
        self.roomID = roomID
        self.type = type
        self.stateKey = stateKey
        self.sender = sender
        self.originServerTimestamp = originServerTimestamp
        self.depth = depth
        self.prevEvents = prevEvents
        self.authEvents = authEvents
        self.redacts = redacts
        self.content = content
    }
}
