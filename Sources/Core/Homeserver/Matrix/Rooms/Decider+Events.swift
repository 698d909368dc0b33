import Encryption
import MatrixModel
import MatrixRules
import Primitives
import Projections

/// The reason why a command did not create an event.
enum Refusal: Error {
    case rejected(MatrixError)
    case parked
    /// The state already has the requested value, set by this event.
    case unchanged(EventID)

    func decision(in head: RoomHead) -> Decision {
        switch self {
        case .unchanged(let eventID): .repeated(.event(eventID), after: head.lastIndex)
        case .rejected(let error): .rejected(error)
        case .parked: .parked
        }
    }
}

/// The sender of a new event, with the device and transaction that sent it.
struct EventAuthor {
    var sender: UserID
    var senderKeyID: UInt64
    var deviceID: DeviceID?
    var transactionID: ByteString?
    var isDirect = false
    /// Whether setting state to its current value returns the existing event instead of creating
    /// one.
    var mayRepeat = false
    /// Whether the server itself creates the event, which exempts it from the authorization rules.
    var isServer = false
}

extension Decider {
    /// Authorises, builds, signs and encrypts one event, and advances the room head.
    ///
    /// - Returns: The event's fact and, for a member event, a message to the member's account.
    mutating func append(
        _ draft: EventIntent,
        by author: EventAuthor,
        to head: inout RoomHead,
        ordinal: Int,
        _ context: DecisionContext,
        salt givenSalt: [UInt8]? = nil
    ) throws -> Result<[Fact], Refusal> {
        let content: JSONView?
        switch draft.type {
        case "m.room.create", "m.room.member", "m.room.power_levels":
            do throws(JSONError) {
                content = try JSONDocument(parsing: draft.content).root
            } catch {
                return .failure(.rejected(MatrixError(error)))
            }
        default: content = nil
        }
        // The rules assume that a server verified a third-party invitation, and skip the checks of
        // the sender's membership and power. This server issues none, so a client forged it.
        guard draft.type != "m.room.third_party_invite",
            draft.type != "m.room.member" || content?["third_party_invite"] == nil
        else {
            return .failure(
                .rejected(.forbidden("This server does not support third-party invites"))
            )
        }
        let namesRoom = head.version.roomIDIsCreateHash && draft.type == "m.room.create"
        let authorizable = AuthorizableEvent(
            type: draft.type.raw,
            stateKey: draft.stateKey?.raw,
            sender: author.sender,
            content: content,
            ancestry: head.ancestry,
            roomID: namesRoom ? nil : head.roomID
        )
        let authSlots = authEventSlots(for: authorizable, in: head.version)
        head.evict(upTo: context.visible)
        try rows.loadState(authSlots, in: &head)
        if head.isArchived, !author.isServer,
            !RoomArchive.permits(draft, content: content)
        {
            return .failure(.rejected(RoomArchive.refusal))
        }
        if !author.isServer,
            let denial = authorize(authorizable, in: head.version, state: head).denial
        {
            return .failure(.rejected(.forbidden(denial.description)))
        }
        if let refusal = try validate(draft, by: author, &head) { return .failure(refusal) }
        let authEvents = authSlots.compactMap { head.event(at: $0)?.eventID }
        guard let builder = eventBuilder() else { return .failure(.parked) }
        let salt = givenSalt ?? random.bytes(PDU.saltCount)
        let pdu: PDU
        do throws(EventError) {
            pdu = try builder.buildUnsigned(
                EventDraft(
                    roomID: namesRoom ? nil : head.roomID,
                    type: draft.type.raw,
                    stateKey: draft.stateKey?.raw,
                    sender: author.sender,
                    originServerTimestamp: Int64((context.backdatedTo ?? context.now).milliseconds),
                    depth: Int64(head.depth) + 1,
                    prevEvents: head.lastEventID.map { [$0] } ?? [],
                    authEvents: authEvents,
                    redacts: draft.redacts,
                    content: draft.content
                ),
                version: head.version,
                salt: salt
            )
        } catch {
            return .failure(.rejected(MatrixError(error)))
        }
        var event: StoredEvent
        switch seal(StoredEvent(pdu, draft, by: author), salt: pdu.salt, in: head) {
        case .failure(let refusal): return .failure(refusal)
        case .success(let sealed): event = sealed
        }
        event.arrival = head.clock.arrival(
            of: event,
            receivedAt: context.now,
            logTime: context.logTime
        )
        head.advance(event, at: context.nextIndex)
        var inFlight = InFlightEvent(event, in: head.roomID, at: context.nextIndex)
        inFlight.annotation = Annotation(
            event.relation,
            type: event.type,
            by: event.sender,
            content: draft.content
        )
        inFlightEvents[event.eventID] = inFlight
        var facts: [Fact] = [.eventAppended(EventAppended(roomID: head.roomID, event: event))]
        if event.type == "m.room.member",
            let member = event.stateKey.map({ UserID(trusted: $0.raw) }), isLocal(member)
        {
            let position = StreamPosition(context.nextIndex, ordinal)
            facts += try membershipMessage(event, member, in: &head, at: position, author.isDirect)
        }
        if let target = event.redacts {
            facts += try strippedStateMessages(redacting: target, by: event.eventID, in: head)
        }
        facts += references(
            in: draft.content,
            ofEvent: draft.type,
            by: author.sender,
            from: FileReferrer(
                head.roomID,
                at: StreamPosition(context.nextIndex, ordinal),
                isState: event.isState
            )
        )
        return .success(facts)
    }

    /// Loads the state that an event replaces or redacts, and returns the reason if the room does
    /// not accept the event.
    private mutating func validate(
        _ draft: EventIntent,
        by author: EventAuthor,
        _ head: inout RoomHead
    ) throws -> Refusal? {
        if let target = draft.redacts, let slot = try findEvent(target, in: head.roomID)?.slot {
            try rows.loadState([slot], in: &head)
        }
        if let refusal = try refusal(of: draft, by: author.sender, in: head) { return refusal }
        guard let stateKey = draft.stateKey else { return nil }
        let slot = StateSlot(draft.type.raw, stateKey.raw)
        try rows.loadState([slot], in: &head)
        let before = head.event(at: slot)
        if let before, isRepeat(draft, by: author, of: before, in: head) {
            return .unchanged(before.eventID)
        }
        // A member who has filled the room's state must not lock out the administrators.
        if author.isServer { return nil }
        return head.counts.refusal(of: draft, key: stateKey, by: author.sender, over: before)
            .map { .rejected($0) }
    }

    /// Returns whether a user is setting a state key to the value that the same user set before.
    private mutating func isRepeat(
        _ draft: EventIntent,
        by author: EventAuthor,
        of before: StoredEvent,
        in head: RoomHead
    ) -> Bool {
        guard author.mayRepeat, before.sender == author.sender, before.redactedBy == nil,
            before.contentSize == UInt32(draft.content.count)
        else { return false }
        let parts = ContentParts(
            type: draft.type,
            sender: author.sender,
            stateKey: draft.stateKey,
            content: draft.content,
            in: head.version
        )
        // Content that is encrypted with another user's key is not compared.
        guard parts.clear == before.clear, parts.subject.isEmpty, before.subjectSealed.isEmpty
        else { return false }
        return senderContent(of: before, in: head)?.elementsEqual(parts.sender) ?? false
    }

    /// Decrypts the part of an event's content that is encrypted with its sender's key. Returns nil
    /// if that key is not available.
    mutating func senderContent(of event: StoredEvent, in head: RoomHead) -> ArraySlice<UInt8>? {
        guard case .found(let key) = contentKey(toOpen: event.senderSealed),
            let text = try? ContentSealer.open(
                event.senderSealed,
                for: ContentBinding(
                    room: head.roomID.raw,
                    event: event.eventID.raw,
                    type: event.type.raw,
                    schema: SealedSchema.sender
                ),
                with: key
            )
        else { return nil }
        return text.dropFirst(PDU.saltCount)
    }

    /// Appends the only event of a command or message to an existing room.
    mutating func append(
        _ draft: EventIntent,
        by author: EventAuthor,
        to head: inout RoomHead,
        _ context: DecisionContext
    ) throws -> Result<[Fact], Refusal> {
        // Removing the head from the dictionary while it changes avoids a copy-on-write.
        rooms[head.roomID] = nil
        let made = try append(draft, by: author, to: &head, ordinal: context.eventCount, context)
        if case .success = made { head.lastIndex = context.nextIndex }
        rooms[head.roomID] = head
        return made
    }

    /// Appends a member event that the member's partition requested. If the room rejects the event,
    /// nothing is recorded.
    mutating func changeMember(
        _ user: UserID,
        keyID: UInt64,
        to content: [UInt8],
        in head: inout RoomHead,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        let draft = EventIntent(type: "m.room.member", stateKey: ByteString(user), content: content)
        let author = EventAuthor(sender: user, senderKeyID: keyID)
        return switch try append(draft, by: author, to: &head, context) {
        case .failure(.parked): .parked
        case .failure(.rejected), .failure(.unchanged): .replaced([])
        case .success(let facts): .replaced(facts)
        }
    }

    func isLocal(_ userID: UserID) -> Bool {
        userID.serverName == server.raw
    }

    /// Returns the facts that report a member event to the member's account.
    func membershipMessage(
        _ event: StoredEvent,
        _ member: UserID,
        in head: inout RoomHead,
        at position: StreamPosition,
        _ isDirect: Bool
    ) throws -> [Fact] {
        let membership = head.membership(of: member)
        var stripped: [StoredEvent] = []
        if membership == .invite || membership == .knock {
            try rows.loadState(RoomHead.strippedTypes.map { StateSlot($0) }, in: &head)
            stripped = head.strippedState + [event]
        }
        let message = MembershipChanged(
            userID: member,
            roomID: head.roomID,
            membership: membership.name,
            eventID: event.eventID,
            sender: event.sender,
            roomPartition: partition.raw,
            position: position.raw,
            strippedState: stripped,
            isDirect: isDirect
        )
        return try queue(message)
    }

    /// Encrypts the content of an event and returns its stored form.
    ///
    /// - Parameter draft: The event with its whole content in `clear`.
    mutating func seal(
        _ draft: StoredEvent,
        salt: [UInt8],
        in head: RoomHead
    ) -> Result<StoredEvent, Refusal> {
        let parts = ContentParts(
            type: draft.type,
            sender: draft.sender,
            stateKey: draft.stateKey,
            content: draft.clear,
            in: head.version
        )
        // Users must be able to leave a room even if its key is gone.
        var isLeave: Bool {
            draft.type == "m.room.member" && Membership(ofContent: parts.clear[...]) == .leave
        }
        var event = draft
        event.clear = parts.clear
        switch contentKey(room: head.keyID, user: draft.senderKeyID) {
        case .absent: return .failure(.parked)
        case .lost:
            if case .lost = keys.key(head.keyID), !isLeave {
                return .failure(.rejected(.keyLost("this room")))
            }
            // An event without content to encrypt is still allowed, and a leave loses its reason.
            guard parts.sender == ContentParts.emptyObject || isLeave else {
                return .failure(.rejected(.keyLost("this account")))
            }
        case .destroyed:
            if case .destroyed = keys.key(head.keyID), !isLeave {
                return .failure(.rejected(.forbidden("This room has been erased")))
            }
        // The sender was erased, so only the content that survives a redaction is stored.
        case .found(let key):
            event.senderSealed = ContentSealer.seal(
                salt + parts.sender,
                for: ContentBinding(
                    room: head.roomID.raw,
                    event: draft.eventID.raw,
                    type: draft.type.raw,
                    schema: SealedSchema.sender
                ),
                with: key
            )
        }
        if !parts.subject.isEmpty, draft.subjectKeyID != 0 {
            switch contentKey(room: head.keyID, user: draft.subjectKeyID) {
            case .absent: return .failure(.parked)
            case .destroyed, .lost: break
            case .found(let key):
                event.subjectSealed = ContentSealer.seal(
                    parts.subject,
                    for: ContentBinding(
                        room: head.roomID.raw,
                        event: draft.eventID.raw,
                        type: draft.type.raw,
                        schema: SealedSchema.subject
                    ),
                    with: key
                )
            }
        }
        return .success(event)
    }
}

extension StoredEvent {
    /// Creates an event whose content is not encrypted yet.
    fileprivate init(_ pdu: PDU, _ draft: EventIntent, by author: EventAuthor) {
        self.init(
            eventID: pdu.eventID,
            type: draft.type,
            stateKey: draft.stateKey,
            sender: pdu.sender,
            originServerTimestamp: WallTime(milliseconds: UInt64(pdu.originServerTimestamp)),
            depth: UInt64(pdu.depth),
            previousEvents: pdu.prevEvents,
            authEvents: pdu.authEvents,
            contentHash: pdu.contentHash,
            clear: pdu.content,
            senderSealed: [],
            senderKeyID: author.senderKeyID,
            subjectKeyID: draft.subject?.keyID ?? 0,
            relation: draft.relation,
            redacts: draft.redacts,
            device: author.deviceID,
            transactionID: author.transactionID,
            contentSize: UInt32(pdu.content.count)
        )
    }
}
