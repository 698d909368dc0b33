/// A builder that hashes and signs event drafts for one server and assigns their IDs.
package struct EventBuilder: Sendable {
    package let server: ServerName
    package let signingKey: SigningKey

    package init(server: ServerName, signingKey: SigningKey) {
        self.server = server
        self.signingKey = signingKey
    }

    /// Builds and signs an event.
    ///
    /// - Parameter salt: 16 random bytes, never used for another event.
    package func build(
        _ draft: EventDraft,
        version: RoomVersion,
        salt: [UInt8]
    ) throws(EventError) -> PDU {
        var event = try buildUnsigned(draft, version: version, salt: salt)
        event.signatures = [
            try signature(of: draft, contentHash: event.contentHash, version: version)
        ]
        return event
    }

    /// Returns the signature of an event. It covers only the content that survives a redaction, so
    /// `draft` may lack the other content.
    package func signature(
        of draft: EventDraft,
        contentHash: [UInt8],
        version: RoomVersion
    ) throws(EventError) -> EventSignature {
        let redacted = EventLayout(draft, in: version)
            .redacted(
                content: try Self.redactedContent(of: draft, version),
                contentHash: contentHash
            )
        return EventSignature(
            server: server,
            keyID: signingKey.keyID,
            bytes: try signingKey.sign(redacted)
        )
    }

    /// Builds an event without its signature. The size limit includes the signature.
    ///
    /// - Parameter salt: 16 random bytes, never used for another event.
    package func buildUnsigned(
        _ draft: EventDraft,
        version: RoomVersion,
        salt: [UInt8]
    ) throws(EventError) -> PDU {
        precondition(salt.count == PDU.saltCount, "the salt is not 16 bytes long")
        try Self.check(draft, version)
        let layout = EventLayout(draft, in: version)
        let hashed = layout.hashed(salt: salt)
        let byteCount =
            hashed.count + EventLayout.closingCount(server: server, keyID: signingKey.keyID)
        guard byteCount <= PDU.bytesMax else { throw .tooLarge(bytes: byteCount) }

        let contentHash = sha256(hashed)
        let redacted = layout.redacted(
            content: try Self.redactedContent(of: draft, version),
            contentHash: contentHash
        )
        let eventID = EventID(
            referenceHash: sha256(redacted),
            urlSafe: version.eventIDsAreURLSafe
        )
        return PDU(
            eventID: eventID,
            roomID: draft.roomID ?? RoomID(create: eventID),
            type: draft.type,
            stateKey: draft.stateKey,
            sender: draft.sender,
            originServerTimestamp: draft.originServerTimestamp,
            depth: draft.depth,
            prevEvents: draft.prevEvents,
            authEvents: draft.authEvents,
            redacts: layout.draft.redacts,
            content: draft.content,
            contentHash: contentHash,
            signatures: [],
            salt: salt
        )
    }

    /// Returns a calculator for the IDs that the event would have with different salts.
    package static func trials(
        of draft: EventDraft,
        version: RoomVersion
    ) throws(EventError) -> SaltTrials {
        try check(draft, version)
        return SaltTrials(
            EventLayout(draft, in: version),
            redactedContent: try redactedContent(of: draft, version),
            urlSafe: version.eventIDsAreURLSafe
        )
    }

    private static func redactedContent(
        of draft: EventDraft,
        _ version: RoomVersion
    ) throws(EventError) -> [UInt8] {
        do {
            return try version.redactedContent(type: draft.type, content: draft.content)
        } catch {
            throw .badContent(error)
        }
    }

    private static func check(_ draft: EventDraft, _ version: RoomVersion) throws(EventError) {
        let definesRoomID = version.roomIDIsCreateHash && draft.type == "m.room.create"
        guard (draft.roomID == nil) == definesRoomID else { throw .roomIDMismatch }
        guard draft.type.utf8.count <= 255 else { throw .fieldTooLong(.type) }
        guard (draft.stateKey?.utf8.count ?? 0) <= 255 else { throw .fieldTooLong(.stateKey) }
        guard draft.sender.raw.utf8.count <= 255 else { throw .fieldTooLong(.sender) }
        guard (draft.roomID?.raw.utf8.count ?? 0) <= 255 else { throw .fieldTooLong(.roomID) }
        guard draft.prevEvents.count <= PDU.prevEventsMax else { throw .tooManyEvents(.prevEvents) }
        guard draft.authEvents.count <= PDU.authEventsMax else { throw .tooManyEvents(.authEvents) }
        guard (0...jsonIntegerMax).contains(draft.depth) else { throw .outOfRange(.depth) }
        guard (0...jsonIntegerMax).contains(draft.originServerTimestamp) else {
            throw .outOfRange(.timestamp)
        }
    }
}

extension PDU {
    /// Builds and signs one event. Use `EventBuilder` for many events.
    package static func build(
        _ draft: EventDraft,
        version: RoomVersion,
        salt: [UInt8],
        server: ServerName,
        signingKey: SigningKey
    ) throws(EventError) -> PDU {
        try EventBuilder(server: server, signingKey: signingKey)
            .build(draft, version: version, salt: salt)
    }
}
