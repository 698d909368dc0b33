package import MatrixModel
package import MatrixRules
package import Primitives

/// The leader's view of a room when it decides commands, including events that are appended but not
/// yet applied.
///
/// State is loaded on demand by `StateReader.loadState`. The authorisation rules read only a few
/// events, whether the room has ten members or a hundred thousand.
package struct RoomHead: AuthorizationState, Sendable {
    /// The cached value of one state slot.
    private struct CachedSlot: Sendable {
        /// The current event, or nil if the slot was never set.
        var event: StoredEvent?
        /// The membership, or `leave` if the event is not a member event.
        var membership = Membership.leave
        /// The index of the log entry that set the slot, or zero if it was read from the state
        /// store.
        var index = LogIndex.zero
    }

    package let roomID: RoomID
    package let version: RoomVersion
    package let keyID: UInt64
    /// The room's number, which is part of the keys of its rows.
    let number: UInt64
    package private(set) var power: RoomPower?
    package private(set) var joinRules = JoinRules.absent
    private(set) var isArchived = false
    private var create: CreateContent?
    private var known: [StateSlot: CachedSlot] = [:]
    /// Whether all of the room's state is in memory, as it is for a new room.
    private var isFullyLoaded = true
    package private(set) var counts = RoomCounts()
    package private(set) var lastEventID: EventID?
    package private(set) var depth: UInt64 = 0
    package private(set) var eventCount = 0
    var clock = TimelineClock()
    package var isPublic = false
    /// The index of the last entry that changed the room. The state store is behind until that
    /// entry is applied.
    package var lastIndex: LogIndex = .zero
    /// The approximate memory usage, in bytes.
    package private(set) var bytesHeld = 1_024
    /// The value of a counter shared by all rooms at this room's last use, for LRU eviction.
    var lastUse: UInt64 = 0

    /// The maximum content size, in bytes, of an event in stripped state. Every invitation carries
    /// a copy of all these events.
    package static let strippedBytesMax = 8 << 10

    /// The event types in an invitation's stripped state, in order.
    package static let strippedTypes = [
        "m.room.avatar", "m.room.canonical_alias", "m.room.create", "m.room.encryption",
        "m.room.join_rules", "m.room.name", "m.room.topic",
    ]
    /// The state slots that govern the room. They are always loaded and never evicted.
    static let pinnedSlots = ["m.room.create", "m.room.power_levels", "m.room.join_rules"]
        .map { StateSlot($0) }
    /// The memory usage above which state that can be read again is evicted.
    private static let bytesHeldMax = 256 << 10

    /// Creates the head of a new room.
    package init(roomID: RoomID, version: RoomVersion, keyID: UInt64, number: UInt64) {
        self.roomID = roomID
        self.version = version
        self.keyID = keyID
        self.number = number
    }

    /// Creates the head of a stored room. The caller must still load `pinnedSlots`.
    init(roomID: RoomID, version: RoomVersion, room: RoomRow, head: RoomHeadRow) {
        self.init(roomID: roomID, version: version, keyID: room.keyID, number: room.number)
        isFullyLoaded = false
        counts = head.counts
        lastEventID = head.lastEventID
        depth = head.depth
        isPublic = head.isPublic
        // A stored room already has its initial events.
        eventCount = 2
    }

    // MARK: Authorisation state

    package var ancestry: AuthorizableEvent.Ancestry {
        switch eventCount {
        case 0: .none
        case 1: .createOnly
        default: .more
        }
    }

    package func membership(of user: UserID) -> Membership {
        lookUp(StateSlot(Self.memberType, user.raw))?.membership ?? .leave
    }

    package func thirdPartyInvite(token: String) -> ThirdPartyInvite? {
        // None of this event's content survives a redaction.
        guard let event = lookUp(StateSlot(Self.thirdPartyType, token))?.event,
            event.redactedBy == nil, let content = try? JSONDocument(parsing: event.clear).root,
            content["public_key"] != nil || content["public_keys"] != nil
        else { return nil }
        return ThirdPartyInvite(sender: event.sender, content: content)
    }

    package func event(at slot: StateSlot) -> StoredEvent? { lookUp(slot)?.event }

    /// The state events included in an invitation, with their content still encrypted.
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

    private func lookUp(_ slot: StateSlot) -> CachedSlot? {
        let found = known[slot]
        precondition(
            found != nil || isFullyLoaded,
            "a decision read room state that is not loaded"
        )
        return found
    }

    func isLoaded(_ slot: StateSlot) -> Bool { isFullyLoaded || known[slot] != nil }

    // MARK: Updating

    /// Caches the value that the state store has for a slot.
    mutating func load(_ slot: StateSlot, _ event: StoredEvent?) {
        store(CachedSlot(event: event, membership: membership(event)), at: slot)
        if let event { derive(event) }
    }

    /// Advances the head past a newly appended event. The event's state slot, and that of any event
    /// it redacts, must be loaded.
    package mutating func advance(_ event: StoredEvent, at index: LogIndex = .zero) {
        if let stateKey = event.stateKey {
            set(event, at: StateSlot(event.type.raw, stateKey.raw), index)
        }
        if let target = event.redacts { redact(target, by: event.eventID, at: index) }
        lastEventID = event.eventID
        depth = event.depth
        clock.observe(event)
        eventCount += 1
    }

    private mutating func set(_ event: StoredEvent, at slot: StateSlot, _ index: LogIndex) {
        counts.replace(lookUp(slot)?.event, by: event)
        store(CachedSlot(event: event, membership: membership(event), index: index), at: slot)
        derive(event)
    }

    private func membership(_ event: StoredEvent?) -> Membership {
        guard let event, event.type == "m.room.member" else { return .leave }
        return Membership(membershipValue(event)) ?? .leave
    }

    /// Redacts a current state event in the same way as its stored row.
    private mutating func redact(_ target: EventID, by reason: EventID, at index: LogIndex) {
        guard let (slot, entry) = known.first(where: { $0.value.event?.eventID == target }),
            let event = entry.event, event.redactedBy == nil
        else { return }
        let stripped = event.redacted(by: reason, in: version)
        guard event.type != "m.room.create" else {
            // The creator and the creation settings stay in effect after a redaction.
            counts.replace(event, by: stripped)
            store(CachedSlot(event: stripped, index: index), at: slot)
            return
        }
        set(stripped, at: slot, index)
    }

    private mutating func store(_ new: CachedSlot, at slot: StateSlot) {
        let before = known.updateValue(new, forKey: slot)
        bytesHeld += size(new, slot) - (before.map { size($0, slot) } ?? 0)
    }

    private func size(_ known: CachedSlot, _ slot: StateSlot) -> Int {
        160 + slot.type.utf8.count + slot.key.utf8.count
            + (known.event.map { $0.storedBytes + 768 } ?? 0)
    }

    /// Evicts cached state that the state store also has, if the head uses too much memory.
    mutating func evict(upTo visible: LogIndex) {
        guard bytesHeld > Self.bytesHeldMax else { return }
        let kept = known.filter { $0.value.index > visible || Self.pinnedSlots.contains($0.key) }
        bytesHeld -= known.reduce(0) { $0 + size($1.value, $1.key) }
        bytesHeld += kept.reduce(0) { $0 + size($1.value, $1.key) }
        known = kept
        isFullyLoaded = false
    }

    /// Updates the parsed creation settings, power levels or join rules from a state event.
    private mutating func derive(_ event: StoredEvent) {
        guard event.stateKey == "" else { return }
        switch event.type {
        case "m.room.create":
            let content = try? JSONDocument(parsing: event.clear)
            create = try? CreateContent(content?.root, sender: event.sender)
            power = create.map { RoomPower(create: $0, levels: nil) }
        case "m.room.power_levels":
            isArchived = RoomArchive.isMarked(event)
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
