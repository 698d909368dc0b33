package import MatrixModel
package import MatrixRules
package import Primitives

/// A room as the leader sees it when it decides: what was appended and is not applied yet included. It
/// holds no more of the state than was asked for: the authorization rules read a handful of events, of a
/// room with ten members as of one with a hundred thousand (`Decider.recall`).
package struct RoomHead: AuthorizationState, Sendable {
    /// What a state key holds.
    private struct Known: Sendable {
        /// Nil where it was never set.
        var event: StoredEvent?
        /// `leave` for what is no member event.
        var membership = Membership.leave
        /// The entry that set it; zero for what was read from rows.
        var index = LogIndex.zero
    }

    package let roomID: RoomID
    package let version: RoomVersion
    package let keyID: UInt64
    /// By which its rows are found.
    let number: UInt64
    package private(set) var power: RoomPower?
    package private(set) var joinRules = JoinRules.absent
    private var create: CreateContent?
    private var known: [StateSlot: Known] = [:]
    /// Everything there is of it is known here, as of a room that just began.
    private var isWhole = true
    package private(set) var counts = RoomCounts()
    package private(set) var lastEventID: EventID?
    package private(set) var depth: UInt64 = 0
    package private(set) var eventCount = 0
    package var isPublic = false
    /// The entry that changed it last: its rows are behind until that one is applied.
    package var lastIndex: LogIndex = .zero
    /// Roughly what it holds in memory, in bytes.
    package private(set) var bytesHeld = 1_024
    /// Grows with each use of any room.
    var lastUse: UInt64 = 0

    /// Bytes of content up to which an event is shown with an invitation: each invitation of a room
    /// carries a copy of them all.
    package static let strippedBytesMax = 8 << 10

    /// What an invitation shows of a room, in this order.
    package static let strippedTypes = [
        "m.room.avatar", "m.room.canonical_alias", "m.room.create", "m.room.encryption",
        "m.room.join_rules", "m.room.name", "m.room.topic",
    ]
    /// What stands for the room itself, and stays known.
    static let rulingSlots = ["m.room.create", "m.room.power_levels", "m.room.join_rules"]
        .map { StateSlot($0) }
    /// More than this, and what was only read is read again when it is needed.
    private static let bytesHeldMax = 256 << 10

    /// One that begins.
    package init(roomID: RoomID, version: RoomVersion, keyID: UInt64, number: UInt64) {
        self.roomID = roomID
        self.version = version
        self.keyID = keyID
        self.number = number
    }

    /// One that has rows. What rules it has still to be learned.
    init(roomID: RoomID, version: RoomVersion, room: RoomRow, head: RoomHeadRow) {
        self.init(roomID: roomID, version: version, keyID: room.keyID, number: room.number)
        isWhole = false
        counts = head.counts
        lastEventID = head.lastEventID
        depth = head.depth
        isPublic = head.isPublic
        // A room that is stored is past its first events.
        eventCount = 2
    }

    // MARK: What authorization asks

    package var ancestry: AuthorizableEvent.Ancestry {
        switch eventCount {
        case 0: .none
        case 1: .createOnly
        default: .more
        }
    }

    package func membership(of user: UserID) -> Membership {
        look(StateSlot(Self.memberType, user.raw))?.membership ?? .leave
    }

    package func thirdPartyInvite(token: String) -> ThirdPartyInvite? {
        // Nothing of its content outlives a redaction.
        guard let event = look(StateSlot(Self.thirdPartyType, token))?.event,
            event.redactedBy == nil, let content = try? JSONDocument(parsing: event.clear).root,
            content["public_key"] != nil || content["public_keys"] != nil
        else { return nil }
        return ThirdPartyInvite(sender: event.sender, content: content)
    }

    package func event(at slot: StateSlot) -> StoredEvent? { look(slot)?.event }

    /// What an invitation shows of the room, as sealed as it is there.
    package var strippedState: [StoredEvent] {
        Self.strippedTypes.compactMap { type in
            guard let event = event(at: StateSlot(type)),
                event.storedBytes <= Self.strippedBytesMax
            else { return nil }
            return event
        }
    }

    private static let memberType = "m.room.member"
    private static let thirdPartyType = "m.room.third_party_invite"

    private func look(_ slot: StateSlot) -> Known? {
        let found = known[slot]
        precondition(found != nil || isWhole, "nobody looked up what a decision asks for")
        return found
    }

    func knows(_ slot: StateSlot) -> Bool { isWhole || known[slot] != nil }

    // MARK: What it learns

    /// What the rows hold of a state key.
    mutating func learn(_ slot: StateSlot, _ event: StoredEvent?) {
        keep(Known(event: event, membership: membership(event)), at: slot)
        if let event { derive(event) }
    }

    /// Moves the head past an event that was just appended. Its state key has to be known, and so has
    /// that of the event it redacts.
    package mutating func advance(_ event: StoredEvent, at index: LogIndex = .zero) {
        if let stateKey = event.stateKey {
            set(event, at: StateSlot(event.type.raw, stateKey.raw), index)
        }
        if let target = event.redacts { redact(target, by: event.eventID, at: index) }
        lastEventID = event.eventID
        depth = event.depth
        eventCount += 1
    }

    private mutating func set(_ event: StoredEvent, at slot: StateSlot, _ index: LogIndex) {
        counts.replace(look(slot)?.event, by: event)
        keep(Known(event: event, membership: membership(event), index: index), at: slot)
        derive(event)
    }

    private func membership(_ event: StoredEvent?) -> Membership {
        guard let event, event.type == "m.room.member" else { return .leave }
        return Membership(membershipWord(event)) ?? .leave
    }

    /// Strips a current state event, as its row is stripped.
    private mutating func redact(_ target: EventID, by reason: EventID, at index: LogIndex) {
        guard let (slot, whole) = known.first(where: { $0.value.event?.eventID == target }),
            let event = whole.event, event.redactedBy == nil
        else { return }
        let stripped = event.redacted(by: reason, in: version)
        guard event.type != "m.room.create" else {
            // Who made the room, and as what, holds for ever.
            counts.replace(event, by: stripped)
            keep(Known(event: stripped, index: index), at: slot)
            return
        }
        set(stripped, at: slot, index)
    }

    private mutating func keep(_ new: Known, at slot: StateSlot) {
        let before = known.updateValue(new, forKey: slot)
        bytesHeld += size(new, slot) - (before.map { size($0, slot) } ?? 0)
    }

    private func size(_ known: Known, _ slot: StateSlot) -> Int {
        160 + slot.type.utf8.count + slot.key.utf8.count
            + (known.event.map { $0.storedBytes + 768 } ?? 0)
    }

    /// Lets go of what rows hold as well, if there is much of it.
    mutating func forget(upTo visible: LogIndex) {
        guard bytesHeld > Self.bytesHeldMax else { return }
        let kept = known.filter { $0.value.index > visible || Self.rulingSlots.contains($0.key) }
        bytesHeld -= known.reduce(0) { $0 + size($1.value, $1.key) }
        bytesHeld += kept.reduce(0) { $0 + size($1.value, $1.key) }
        known = kept
        isWhole = false
    }

    /// Reads what rules the room from the events that say it.
    private mutating func derive(_ event: StoredEvent) {
        guard event.stateKey == "" else { return }
        switch event.type {
        case "m.room.create":
            let content = try? JSONDocument(parsing: event.clear)
            create = try? CreateContent(content?.root, sender: event.sender)
            power = create.map { RoomPower(create: $0, levels: nil) }
        case "m.room.power_levels":
            let content = try? JSONDocument(parsing: event.clear)
            if let create, let levels = try? PowerLevels(content?.root, in: version) {
                power = RoomPower(create: create, levels: levels)
            }
        case "m.room.join_rules":
            joinRules = JoinRules((try? JSONDocument(parsing: event.clear))?.root)
        default: break
        }
    }
}
