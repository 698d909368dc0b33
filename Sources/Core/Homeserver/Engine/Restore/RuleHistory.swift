import Encryption
import MatrixModel
import MatrixRules
import Primitives

/// The events that define the rules of one room, at the restore point and in the latest state.
///
/// It omits what an upgrade does by itself: the copies in the replacement, which could repeat a
/// discarded change, and the muting of the old room, which would be read-only without a successor.
/// Later events may be passed again in the same order.
struct RuleHistory {
    /// The stricter content of a rule, which a restore must append.
    struct Narrowing {
        var rule: RoomRule
        var content: JSONValue
        /// The ID of the event at the restore point, if there is one.
        var replaced: EventID?
        /// The later events that add a restriction.
        var causes: [StoredEvent]
        /// Whether the last of `causes` belongs to the room and has the effect of `content`.
        var isOriginal: Bool
    }

    private var create: CreateContent?
    private var restored: [RoomRule: StoredEvent] = [:]
    private var latest: [RoomRule: StoredEvent] = [:]
    /// Whether a later upgrade has created the room.
    private let isReplacement: Bool
    /// The depth of the last event that the upgrade has copied, once it is known.
    private var copiesEnd: UInt64?
    /// The tombstone of a later upgrade, until the next power levels follow.
    private var tombstone: StoredEvent?
    /// The power levels with which an upgrade has muted the room, and those derived from them.
    private var mutedIDs: Set<EventID> = []
    /// The latest power levels that are not in `mutedIDs`.
    private var unmuted: StoredEvent?

    init(isReplacement: Bool) { self.isReplacement = isReplacement }

    // MARK: Events

    mutating func recordRestored(_ event: StoredEvent) {
        recordCreation(event)
        if let rule = RoomRule(event) {
            restored[rule] = event
        } else if let (rule, redacted) = redaction(by: event, in: restored) {
            restored[rule] = redacted
        }
    }

    private mutating func recordCreation(_ event: StoredEvent) {
        guard event.type == "m.room.create", event.stateKey == "", create == nil else { return }
        create = try? CreateContent(JSONDocument(parsing: event.clear).root, sender: event.sender)
    }

    private func redaction(
        by event: StoredEvent,
        in state: [RoomRule: StoredEvent]
    ) -> (RoomRule, StoredEvent)? {
        guard let id = event.redacts, let version = create?.version,
            let (rule, target) = state.first(where: { $0.value.eventID == id })
        else { return nil }
        return (rule, target.redacted(by: event.eventID, in: version))
    }

    mutating func recordUpgrade(_ event: StoredEvent) { tombstone = event }

    /// Follows the steps of an upgrade. Call it for every later event, even a discarded one.
    mutating func observe(_ event: StoredEvent) {
        recordCreation(event)
        let rule = RoomRule(event)
        if rule == .joinRules, isReplacement {
            // The join rules complete a replacement. Up to version 11, its power levels follow.
            let end = event.depth + (create?.version.creatorsAreAboveLevels == true ? 0 : 1)
            copiesEnd = min(end, copiesEnd ?? end)
        } else if rule == .powerLevels {
            if let upgrade = tombstone, event.depth > upgrade.depth {
                if event.sender == upgrade.sender { mutedIDs.insert(event.eventID) }
                tombstone = nil
            }
            if !mutedIDs.isDisjoint(with: event.authEvents) { mutedIDs.insert(event.eventID) }
        }
    }

    /// Processes a later event that the administrator does not discard.
    mutating func recordLater(_ event: StoredEvent) {
        if let rule = RoomRule(event) {
            // The server's policy can add encryption during an upgrade.
            if isReplacement, rule != .encryption, event.depth <= copiesEnd ?? .max { return }
            latest[rule] = event
            if rule == .powerLevels, !mutedIDs.contains(event.eventID) { unmuted = event }
        } else if event.redacts != nil,
            let (rule, redacted) = redaction(by: event, in: restored.merging(latest) { $1 })
        {
            latest[rule] = redacted
        }
    }

    // MARK: Results

    /// Returns the rules that the latest state of this room or of its replacements makes stricter.
    ///
    /// - Parameter decrypt: Returns the encrypted content of an event in a room, if it is readable.
    func narrowings(
        of id: RoomID,
        replacements: [(id: RoomID, rules: RuleHistory)],
        decrypt: (StoredEvent, RoomID) -> JSONValue?
    ) -> [Narrowing] {
        guard let create else { return [] }
        let rooms = [(id: id, rules: self)] + replacements
        func content(of event: StoredEvent, in room: RoomID) -> JSONValue? {
            if RoomRule(event) == .guestAccess, !event.senderSealed.isEmpty {
                return decrypt(event, room)
            }
            var content = try? JSONValue(parsing: event.clear)
            if !RoomArchive.isMarked(event) { content?[RoomArchive.key] = .none }
            return content
        }
        return RoomRule.allCases.compactMap { rule in
            guard rooms.contains(where: { $0.rules.latest[rule] != nil }) else { return nil }
            // Only guest access can be unreadable. It then counts as open before, and closed later.
            let before = restored[rule].map {
                content(of: $0, in: id) ?? ["guest_access": "can_join"]
            }
            let start = rule.normalized(.init(before, in: create))
            var (result, causes, original) = (start, [StoredEvent](), JSONValue?.none)
            for (room, rules) in rooms {
                guard let event = rules.latest[rule], let version = rules.create else { continue }
                let written = content(of: event, in: room)
                var value = RoomRule.Value(written ?? [:], in: version)
                if rules.mutedIDs.contains(event.eventID) {
                    let earlier = rules.unmuted.flatMap {
                        rules.mutedIDs.contains($0.eventID) ? nil : content(of: $0, in: room)
                    }
                    value.content?.unmute(to: earlier ?? before ?? [:])
                }
                let stricter = rule.stricter(.init(result, in: create), value)
                guard stricter != result else { continue }
                let isIntact = room == id && event.redactedBy == nil && value.content == written
                original = isIntact ? rule.normalized(value) : .none
                result = stricter
                causes.append(event)
            }
            guard let result, !causes.isEmpty else { return nil }
            return Narrowing(
                rule: rule,
                content: result,
                replaced: restored[rule]?.eventID,
                causes: causes,
                isOriginal: original == result
            )
        }
    }
}

extension RuleHistory.Narrowing {
    /// Returns the event to append to the restored room.
    ///
    /// - Parameter server: The server's account, and the key of the room.
    func event(
        in room: RoomID,
        at depth: UInt64,
        server: (UserID, keyID: UInt64)
    ) throws
        -> StoredEvent
    {
        let cause = causes[causes.count - 1]
        if isOriginal { return cause }
        // Only the server can archive a room, and an erasure expects guest access to be encrypted.
        // Other events keep their sender, so that a further restore can discard them.
        let isServer = content[RoomArchive.key] != nil || rule == .guestAccess
        let (sender, keyID) = isServer ? server : (cause.sender, cause.senderKeyID)
        let bytes = try JSONDocument(parsing: content.serialized()).root.canonical(strict: false)
        // A further restore can keep both this event and its cause, so their IDs must differ.
        let name = Array((room.raw + (replaced?.raw ?? "") + cause.eventID.raw).utf8) + bytes
        var event = StoredEvent(
            eventID: EventID(referenceHash: Digest(of: name).bytes),
            type: cause.type,
            stateKey: "",
            sender: sender,
            originServerTimestamp: cause.originServerTimestamp,
            depth: depth,
            previousEvents: [],
            authEvents: [],
            contentHash: Digest(of: bytes).bytes,
            clear: bytes,
            senderSealed: [],
            senderKeyID: keyID,
            contentSize: UInt32(bytes.count)
        )
        event.arrival = cause.arrival
        return event
    }
}

extension JSONValue {
    /// Resets the power levels that an upgrade raises in the old room.
    fileprivate mutating func unmute(to earlier: JSONValue) {
        let field = self[RoomArchive.key] == .none ? "events_default" : RoomArchive.key
        self[field] = earlier[RoomArchive.key] ?? earlier["events_default"] ?? .integer(0)
        self["invite"] = earlier["invite"]
    }
}

extension StoredEvent {
    /// Decrypts the content that is encrypted with the sender's key. Returns nil if a key is missing.
    func senderContent(in room: RoomID, keys: [UInt64: SecretKey]) -> JSONValue? {
        guard let header = try? SealedHeader(of: senderSealed[...]),
            let roomSecret = keys[header.roomKey.raw], let secret = keys[header.userKey.raw]
        else { return .none }
        var user = UserKey(id: header.userKey, secret: secret)
        if header.generation != .none, let generation = keys[header.generation.raw] {
            user = UserKey(
                id: header.userKey,
                secret: secret,
                generation: (header.generation, generation)
            )
        }
        let roomKey = RoomKey(id: header.roomKey, epoch: header.epoch, secret: roomSecret)
        let binding = ContentBinding(
            room: room.raw,
            event: eventID.raw,
            type: type.raw,
            schema: SealedSchema.sender
        )
        let key = ContentKey(room: roomKey, user: user)
        guard let text = try? ContentSealer.open(senderSealed, for: binding, with: key) else {
            return .none
        }
        return try? JSONValue(parsing: Array(text.dropFirst(PDU.saltCount)))
    }
}
