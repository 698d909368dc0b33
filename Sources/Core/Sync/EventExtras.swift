package import MatrixModel
package import Primitives

/// What belongs to an event only in one answer: `unsigned`, and `room_id` outside syncs.
package struct EventExtras: Sendable {
    /// The event with everything it is served with.
    package var event: RenderedEvent
    package var transactionID: ByteString?
    /// The reader's membership when the event was sent.
    package var membership: String?
    /// For state events: what the key held before.
    package var replaced: RenderedEvent?
    /// The redaction event, for redacted ones.
    package var redactedBecause: RenderedEvent?
    /// What others that relate to it say of it.
    package var relations: EventRelations?
    /// Further members of the event's object, without braces: what servers tell each other of it. Mostly empty.
    package var envelope: [UInt8] = []

    package init(
        _ event: RenderedEvent,
        transactionID: ByteString? = nil,
        membership: String? = nil,
        replaced: RenderedEvent? = nil,
        redactedBecause: RenderedEvent? = nil
    ) {
        self.event = event
        self.transactionID = transactionID
        self.membership = membership
        self.replaced = replaced
        self.redactedBecause = redactedBecause
    }

    /// The approximate size of the event together with its bundled aggregations.
    package var bytesWithRelations: Int { event.members.count + (relations?.byteCount ?? 0) }

    /// - Parameters:
    ///   - roomID: nil inside a sync, where the room is known from the place.
    ///   - now: the current time, for `age`.
    package func write(into writer: inout JSONWriter, roomID: RoomID?, now: WallTime) {
        writer.beginObject()
        writeMembers(into: &writer, roomID: roomID)
        writer.key("unsigned")
        writer.beginObject()
        writer.member(
            "age",
            Int64(clamping: now.milliseconds) - Int64(clamping: event.timestamp.milliseconds)
        )
        if event.isErased { writer.member("io.warbler.erased", true) }
        if let relations {
            writer.key("m.relations")
            relations.write(into: &writer, roomID: roomID, now: now)
        }
        if let membership { writer.member("membership", membership) }
        if let replaced {
            writer.key("prev_content")
            writer.raw(replaced.content)
            writer.member("prev_sender", replaced.sender)
        }
        if let redactedBecause {
            writer.key("redacted_because")
            EventExtras(redactedBecause).write(into: &writer, roomID: roomID, now: now)
        }
        if let replaced { writer.member("replaces_state", replaced.eventID) }
        if let transactionID { writer.member("transaction_id", transactionID) }
        writer.endObject()
        writer.endObject()
    }
}

extension EventExtras {
    private func writeMembers(into writer: inout JSONWriter, roomID: RoomID?) {
        writer.raw(event.members)
        if !envelope.isEmpty { writer.raw(envelope) }
        if let roomID { writer.member("room_id", roomID) }
    }

    /// The short form for room states: `unsigned` only where it says something of the state.
    package func writeState(into writer: inout JSONWriter, roomID: RoomID?, now: WallTime) {
        guard replaced == nil, redactedBecause == nil, !event.isErased else {
            write(into: &writer, roomID: roomID, now: now)
            return
        }
        writer.beginObject()
        writeMembers(into: &writer, roomID: roomID)
        writer.endObject()
    }
}

extension RenderedEvent {
    /// Stripped state for invitations and knocks: content, sender, state key, type.
    package func writeStripped(into writer: inout JSONWriter) {
        writer.beginObject()
        writer.key("content")
        writer.raw(content)
        writer.member("sender", sender)
        writer.member("state_key", stateKey ?? "")
        writer.member("type", type)
        writer.endObject()
    }
}
