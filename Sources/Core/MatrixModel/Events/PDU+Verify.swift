import Primitives

/// Serialises and redacts an event, and verifies its content hash, ID and signatures.
extension PDU {
    private func layout(_ version: RoomVersion) -> EventLayout {
        let definesRoomID = version.roomIDIsCreateHash && type == "m.room.create"
        return EventLayout(
            EventDraft(
                roomID: definesRoomID ? nil : roomID,
                type: type,
                stateKey: stateKey,
                sender: sender,
                originServerTimestamp: originServerTimestamp,
                depth: depth,
                prevEvents: prevEvents,
                authEvents: authEvents,
                redacts: redacts,
                content: content
            ),
            in: version
        )
    }

    /// The federation format in canonical JSON, signatures included.
    package func canonicalBytes(version: RoomVersion) -> [UInt8] {
        layout(version).write(
            content: content,
            contentHash: contentHash,
            salt: salt,
            signatures: signatures
        )
    }

    /// Returns the bytes that the signatures and the event ID cover.
    package func redactedBytes(version: RoomVersion) throws(JSONError) -> [UInt8] {
        layout(version).redacted(
            content: try version.redactedContent(type: type, content: content),
            contentHash: contentHash
        )
    }

    /// Returns whether the content, salt and other fields match the content hash. This is false for
    /// a redacted event, although its ID and signatures remain valid.
    package func isContentIntact(version: RoomVersion) -> Bool {
        sha256(layout(version).hashed(salt: salt)) == contentHash
    }

    /// True when the event ID (and in version 12 a create event's room ID) is the reference hash.
    package func hasValidID(version: RoomVersion) -> Bool {
        guard let bytes = try? redactedBytes(version: version) else { return false }
        let expected = EventID(
            referenceHash: sha256(bytes),
            urlSafe: version.eventIDsAreURLSafe
        )
        let definesRoomID = version.roomIDIsCreateHash && type == "m.room.create"
        return eventID == expected && (!definesRoomID || roomID == RoomID(create: expected))
    }

    /// Returns whether the event has a signature from `server` and `keyID` that `key` verifies.
    package func isSigned(
        by server: ServerName,
        keyID: String,
        key: VerifyKey,
        version: RoomVersion
    ) -> Bool {
        guard
            let signature = signatures.first(where: {
                $0.server == server && $0.keyID.sameBytes(as: keyID)
            }),
            let bytes = try? redactedBytes(version: version)
        else { return false }
        return key.isValid(signature.bytes, of: bytes)
    }

    /// Returns the redacted event: stripped content, no salt, and the same ID, hash and signatures.
    package func redacted(version: RoomVersion) throws(JSONError) -> PDU {
        PDU(
            eventID: eventID,
            roomID: roomID,
            type: type,
            stateKey: stateKey,
            sender: sender,
            originServerTimestamp: originServerTimestamp,
            depth: depth,
            prevEvents: prevEvents,
            authEvents: authEvents,
            content: try version.redactedContent(type: type, content: content),
            contentHash: contentHash,
            signatures: signatures,
            salt: []
        )
    }
}
