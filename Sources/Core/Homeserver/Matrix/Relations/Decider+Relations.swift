import Encryption
import MatrixModel
import Primitives
import Projections

/// An `m.annotation` relation from a user to an event, usually a reaction.
struct Annotation: Hashable, Sendable {
    var target: EventID
    var sender: UserID
    var type: ByteString
    var key: ByteString

    /// The maximum length of `key`. Clients send one emoji, a short text or an `mxc://` URI.
    static let keyByteLimit = 1_024

    /// Returns nil if the relation is not an annotation or has no key.
    init?(_ relation: Relation?, type: ByteString, by sender: UserID, content: [UInt8]) {
        guard let relation, relation.kind == Relation.annotation,
            let content = try? JSONDocument(parsing: content).root,
            let key = content["m.relates_to"]?["key"]?.string
        else { return nil }
        target = relation.eventID
        self.sender = sender
        self.type = type
        self.key = ByteString(key)
    }
}

extension Decider {
    /// Validates the relation of a new event. Returns nil if the relation is allowed.
    mutating func refusal(
        of draft: EventIntent,
        by sender: UserID,
        in head: RoomHead
    ) throws -> Refusal? {
        guard let relation = draft.relation else { return nil }
        switch relation.kind {
        case Relation.thread:
            guard try findEvent(relation.eventID, in: head.roomID)?.isRelated == true else {
                return nil
            }
            let message = "Cannot start a thread from an event that has a relation"
            return .rejected(MatrixError(.unknown, message, status: 400))
        case Relation.replacement:
            // An edit that arrives after the redaction would publish the text again.
            guard let target = try findEvent(relation.eventID, in: head.roomID),
                target.sender == sender,
                target.isRedacted
                    || inFlightEvents.values.contains(where: { $0.redacts == relation.eventID })
            else { return nil }
            return .rejected(MatrixError(.unknown, "Cannot edit a redacted event", status: 400))
        case Relation.annotation:
            guard
                let annotation = Annotation(
                    relation,
                    type: draft.type,
                    by: sender,
                    content: draft.content
                )
            else { return nil }
            guard annotation.key.utf8.count <= Annotation.keyByteLimit else {
                return .rejected(
                    .tooLarge(
                        "A reaction key must not be longer than \(Annotation.keyByteLimit) bytes"
                    )
                )
            }
            return try refusal(of: annotation, in: head)
        default: return nil
        }
    }

    /// Rejects an annotation that the same user has already made on the event.
    private mutating func refusal(of annotation: Annotation, in head: RoomHead) throws -> Refusal? {
        let duplicate = Refusal.rejected(
            MatrixError(.duplicateAnnotation, "You have already sent this reaction to this event")
        )
        // A recently redacted annotation may still be in the state store.
        let redacted = Set(inFlightEvents.values.compactMap(\.redacts))
        let isInFlight = inFlightEvents.contains {
            $0.value.annotation == annotation && !redacted.contains($0.key)
        }
        if isInFlight { return duplicate }
        for event in try annotations(like: annotation, in: head.roomID) {
            guard !redacted.contains(event.eventID) else { continue }
            let key: ContentKey
            switch contentKey(toOpen: event.senderSealed) {
            case .found(let found): key = found
            case .absent: return .parked
            case .destroyed, .lost: continue
            }
            let binding = ContentBinding(
                room: head.roomID.raw,
                event: event.eventID.raw,
                type: event.type.raw,
                schema: SealedSchema.sender
            )
            // An annotation that cannot be decrypted cannot be duplicated.
            guard let text = try? ContentSealer.open(event.senderSealed, for: binding, with: key)
            else { continue }
            let existing = Annotation(
                event.relation,
                type: event.type,
                by: event.sender,
                content: Array(text.dropFirst(PDU.saltCount))
            )
            if existing == annotation { return duplicate }
        }
        return nil
    }

    /// Returns the sender's annotations of the same event type on the same target, newest first.
    ///
    /// The search is bounded, so a user with many annotations can create a duplicate. Clients count
    /// duplicates once.
    private func annotations(
        like annotation: Annotation,
        in roomID: RoomID
    ) throws -> [StoredEvent] {
        guard let room = try rows.room(roomID),
            let target = try rows.location(of: annotation.target), target.room == room.number
        else { return [] }
        var found: [StoredEvent] = []
        var rowsLeft = 64
        try rows.relations(
            to: target.position,
            Relation.annotation,
            by: annotation.sender,
            in: room
        ) { position in
            if let event = try rows.event(at: position, in: room)?.event,
                event.type == annotation.type
            {
                found.append(event)
            }
            // Annotations of other event types are read too, so they also need a limit.
            rowsLeft -= 1
            return found.count < 32 && rowsLeft > 0
        }
        return found
    }
}
