package import MatrixModel
package import Primitives

/// An event together with the fields that depend on the response: `unsigned`, and `room_id` outside
/// sync.
package struct EventExtras: Sendable {
    /// The fields that are the same in every response.
    package var event: RenderedEvent
    package var transactionID: ByteString?
    /// The reader's membership when the event was sent.
    package var membership: String?
    /// For a state event, the previous event with the same type and state key.
    package var replaced: RenderedEvent?
    /// For a redacted event, the redaction event.
    package var redactedBecause: RenderedEvent?
    /// The event's bundled aggregations.
    package var relations: EventRelations?
    /// Additional JSON members for the federation event format, without braces. Usually empty.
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

    /// Writes the event as a JSON object.
    ///
    /// - Parameter roomID: The room ID, or nil in a sync response, where the enclosing section
    ///   identifies the room.
    /// - Parameter now: The current time, used for `age`.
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

    /// Writes the short form used for room state. It includes `unsigned` only if the event replaced
    /// another, was redacted or was erased.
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
    /// Writes the event as stripped state for invitations and knocks: content, sender, state key
    /// and type.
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
