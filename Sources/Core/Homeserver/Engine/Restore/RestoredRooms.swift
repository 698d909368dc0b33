import Encryption
import MatrixModel
import MatrixRules
import Primitives
import Projections

/// The calculation of the later restrictions that a restore applies to its rooms: bans, removals,
/// departures, redactions, stricter rules and removals from the directory.
///
/// A kept event is a copy of the original, which its room has already authorized. It stays valid if
/// its sender became a moderator after the restore point, and nothing is encrypted a second time.
struct RestoredRooms {
    /// A later ban, unban, removal or departure.
    private struct Exclusion {
        /// The event for the restored room.
        var event: StoredEvent
        var originalID: EventID
        var kind: LaterChange.Kind

        var isBan: Bool { kind == .ban }
    }

    private struct Room {
        var id: RoomID
        var version: RoomVersion?
        var keyID: UInt64
        var rules = RuleHistory(isReplacement: false)
        /// Whether the room is in the directory at the restore point.
        var isListed = false
        /// The replacements that later upgrades have created, oldest first.
        var replacements: [RoomID] = []
        var clock = TimelineClock()
        var depth: UInt64 = 0
        /// Whether events are missing among those that follow the Raft snapshot.
        var hasGap = false
        var power: RoomPower?
        /// The memberships at the restore point.
        var members: [UserID: (membership: String, eventID: EventID)] = [:]
        /// The events that define the room's rules at the restore point, by type.
        var policies: [ByteString: EventID] = [:]
        /// The exclusions of each user from this room and from its later replacements.
        var exclusions: [UserID: [RoomID: Exclusion]] = [:]
        /// The sender's key of each shared state event at the restore point.
        var sharedKeys: [StateSlot: UInt64] = [:]
        /// The first later event in each of those slots whose sender is not erased.
        var successors: [StateSlot: StoredEvent] = [:]
        /// The later redactions. They are encoded, which takes less memory.
        var redactions: [[UInt8]] = []
    }

    /// A room that a later upgrade created.
    private struct Replacement {
        /// The restored room from which it descends.
        var origin: RoomID
        /// The number of upgrades since `origin`.
        var generation: Int
        var rules = RuleHistory(isReplacement: true)
        /// The time of each user's last join, unless the user has been removed or banned since.
        var joins: [UserID: WallTime] = [:]
    }

    var departures = LaterDepartures()

    private var rooms: [RoomID: Room] = [:]
    /// The key of each later room.
    private var laterKeyIDs: [RoomID: UInt64] = [:]
    /// Whether each room is in the directory in the latest state, if that is known.
    private var listings: [RoomID: Bool] = [:]
    /// The users who have forgotten each room in the latest state, and whether they did so after the
    /// restore point. Their partitions can be read before the room's.
    private var forgetters: [RoomID: [UserID: Bool]] = [:]
    private var replacements: [RoomID: Replacement] = [:]
    private var bans = BanHistory()
    /// The events that must not be appended, because the log has them. An earlier restore may have
    /// copied them into a later timeline.
    private var restoredEvents: Set<EventID> = []
    /// The restored events of which an invitation or a knock can contain a copy.
    private var strippedEvents: Set<EventID> = []
    /// The restored member events that have reached the member's account.
    private var deliveredEvents: Set<EventID> = []
    private var keptRedactions: Set<EventID> = []

    // MARK: Before the restore point

    mutating func recordRestored(_ created: RoomCreated) {
        rooms[created.roomID] = Room(
            id: created.roomID,
            version: RoomVersion(rawValue: created.version),
            keyID: created.keyID
        )
    }

    mutating func recordRestored(_ change: RoomPublished) {
        rooms[change.roomID]?.isListed = change.isPublic
    }

    /// Records that the events before one of a Raft snapshot can have expired, which is not a gap.
    mutating func skipExpiredEvents(before next: EventAppended) {
        rooms[next.roomID]?.depth = next.event.depth
    }

    mutating func recordRestored(_ event: StoredEvent, in room: RoomID) {
        rooms[room]?.clock.observe(event)
        if let depth = rooms[room]?.depth, event.depth > depth + 1 { rooms[room]?.hasGap = true }
        rooms[room]?.depth = event.depth
        rooms[room]?.rules.recordRestored(event)
        if event.redacts != nil || RoomRule(event) != nil { restoredEvents.insert(event.eventID) }
        if let slot = event.slot {
            rooms[room]?.sharedKeys[slot] = event.isSharedState ? event.senderKeyID : nil
        }
        if let member = event.member {
            let membership = membershipValue(event)
            rooms[room]?.members[member] = (membership, event.eventID)
            bans.record(event, of: member, in: room)
            if membership != "join" { restoredEvents.insert(event.eventID) }
        } else if event.stateKey == "" {
            if SendEvent.policySlots.contains(StateSlot(event.type.raw)) {
                rooms[room]?.policies[event.type] = event.eventID
            }
            recordPower(event, in: room)
            if RoomHead.strippedTypes.contains(event.type.raw) {
                strippedEvents.insert(event.eventID)
            }
        }
    }

    private mutating func recordPower(_ event: StoredEvent, in room: RoomID) {
        guard event.type == "m.room.create" || event.type == "m.room.power_levels",
            let content = try? JSONDocument(parsing: event.clear)
        else { return }
        if event.type == "m.room.create" {
            rooms[room]?.power = RoomPower(create: content.root, by: event.sender, levels: nil)
        } else if let create = rooms[room]?.power?.create,
            let levels = try? PowerLevels(content.root, in: create.version)
        {
            rooms[room]?.power = RoomPower(create: create, levels: levels)
        }
    }

    mutating func recordRestored(_ change: MembershipChanged) {
        deliveredEvents.insert(change.eventID)
        forgetters[change.roomID]?[change.userID] = nil
    }

    mutating func recordRestored(_ change: RoomForgotten) {
        forgetters[change.roomID, default: [:]][change.userID] = false
    }

    /// The users who have a power level in a room that may have lost their joins. In other rooms, a
    /// power level can belong to a name that has never had an account.
    var usersWithPowerInRoomsWithGaps: [UserID] {
        rooms.values.filter(\.hasGap).compactMap { $0.power?.levels }.flatMap(\.users.keys)
    }

    // MARK: After the restore point

    /// Returns the change that a later event makes, or nil if the restored log has the event or
    /// if the event is an upgrade's copy of a ban.
    mutating func change(of fact: EventAppended, at time: WallTime) -> LaterChange? {
        let event = fact.event
        guard !restoredEvents.contains(event.eventID) else { return nil }
        updateRules(of: fact.roomID) { $0.observe(event) }
        let (kind, subject) = fact.laterChange
        if let member = event.member, bans.record(event, of: member, in: fact.roomID) {
            restoredEvents.insert(event.eventID)
            return nil
        }
        let isUnban = kind == .removal && bans.replacesBan(event)
        let sender = ByteString(event.sender)
        return LaterChange(isUnban ? .unban : kind, by: sender, of: subject, at: time)
    }

    private mutating func updateRules(of id: RoomID, _ update: (inout RuleHistory) -> Void) {
        if let index = rooms.index(forKey: id) {
            update(&rooms.values[index].rules)
        } else if let index = replacements.index(forKey: id) {
            update(&replacements.values[index].rules)
        }
    }

    /// Processes a later entry before its events.
    mutating func recordEntry(_ facts: [Fact], at clock: HybridTimestamp, revivedKeys: Set<UInt64>)
    {
        var replacement: RoomID?
        // `CloseRoom` removes the members and the directory entry of a room before its erasure.
        var closed: RoomID?
        for case .roomPublished(let change) in facts where !change.isPublic {
            closed = change.roomID
        }
        for fact in facts {
            if case .roomCreated(let created) = fact {
                replacement = created.roomID
                laterKeyIDs[created.roomID] = created.keyID
            }
            guard case .eventAppended(let appended) = fact else { continue }
            let (id, event) = (appended.roomID, appended.event)
            // Any room can claim a predecessor, but only an upgrade has both facts in one entry.
            if let replacement { recordUpgrade(by: appended, to: replacement) }
            guard appended.laterChange.kind == .leave else { continue }
            let keyID = rooms[id]?.keyID ?? laterKeyIDs[id] ?? 0
            let isRevived = closed == id && revivedKeys.contains(keyID)
            departures.record(event.eventID, at: clock, isRevived: isRevived)
        }
    }

    /// Processes an event whose entry has also created the room `id`. A restore undoes an upgrade,
    /// so the restrictions of the replacement must apply to the old room.
    mutating func recordUpgrade(by fact: EventAppended, to id: RoomID) {
        let old = fact.roomID
        guard fact.event.type == "m.room.tombstone", id != old, rooms[id] == nil else { return }
        updateRules(of: old) { $0.recordUpgrade(fact.event) }
        let replacement =
            replacements[id]
            ?? Replacement(
                origin: replacements[old]?.origin ?? old,
                generation: (replacements[old]?.generation ?? 0) + 1
            )
        if replacements.updateValue(replacement, forKey: id) == nil {
            bans.recordUpgrade(of: old, to: id)
            rooms[replacement.origin]?.replacements.append(id)
        }
        // The original ban stands for its copy, so an unban in the replacement ends it.
        for member in bans.inheritedBans(of: id) {
            let ban = rooms[replacement.origin]?.exclusions[member]?.removeValue(forKey: old)
            rooms[replacement.origin]?.exclusions[member]?[id] = ban
        }
    }

    mutating func recordLater(_ change: RoomPublished) { listings[change.roomID] = change.isPublic }

    mutating func recordLater(_ change: RoomForgotten) {
        forgetters[change.roomID, default: [:]][change.userID] = true
    }

    mutating func recordLater(_ change: MembershipChanged) {
        forgetters[change.roomID]?[change.userID] = nil
    }

    /// Processes a later event that can replace shared state, even if the event is discarded.
    mutating func recordSuccessor(_ fact: EventAppended, destroyedKeys: Set<UInt64>) {
        guard let slot = fact.event.slot, rooms[fact.roomID]?.sharedKeys[slot] != nil,
            !destroyedKeys.contains(fact.event.senderKeyID),
            rooms[fact.roomID]?.successors[slot] == nil
        else { return }
        rooms[fact.roomID]?.successors[slot] = fact.event
    }

    /// Processes a later event. The same events may be passed again in the same order.
    mutating func recordLater(_ fact: EventAppended, as kind: LaterChange.Kind) {
        let (id, event) = (fact.roomID, fact.event)
        updateRules(of: id) { $0.recordLater(event) }
        if let target = event.redacts {
            // The target can be the current event again, so a redaction would change a rule.
            guard rooms[id]?.policies.values.contains(target) == false,
                keptRedactions.insert(event.eventID).inserted
            else { return }
            rooms[id]?.redactions.append(event.encoded)
        } else if let member = event.member {
            recordLater(event, of: member, in: id, as: kind)
        }
    }

    private mutating func recordLater(
        _ event: StoredEvent,
        of member: UserID,
        in id: RoomID,
        as kind: LaterChange.Kind
    ) {
        let origin = replacements[id]?.origin ?? id
        guard rooms[origin]?.members[member]?.membership != "ban" else { return }
        let known = rooms[origin]?.exclusions[member]?[id]
        let isBanned = known?.isBan == true
        // The first departure counts, because the restore can undo a further one.
        let isDeparture =
            kind == .leave
            && known.map { $0.kind == .leave && event.receivedAt < $0.event.receivedAt } != false
        // An unban does not make the user a member again, so it replaces the ban.
        if isDeparture || kind == .ban || kind == (isBanned ? .unban : .removal) {
            if !isDeparture { replacements[id]?.joins[member] = nil }
            guard let kept = origin == id ? event : copy(event, excluding: member, from: origin)
            else { return }
            rooms[origin]?.exclusions[member, default: [:]][id] = Exclusion(
                event: kept,
                originalID: event.eventID,
                kind: kind
            )
        } else if !isBanned, membershipValue(event) == "join" {
            replacements[id]?.joins[member] = event.receivedAt
            // A join that is passed again can be older than the exclusion.
            guard let known, known.event.receivedAt <= event.receivedAt else { return }
            rooms[origin]?.exclusions[member]?[id] = nil
        }
    }

    private func generation(_ room: RoomID) -> Int { replacements[room]?.generation ?? 0 }

    /// Returns a replacement's event for the restored room, or nil if it must not be appended.
    private func copy(
        _ event: StoredEvent,
        excluding member: UserID,
        from id: RoomID
    ) -> StoredEvent? {
        guard let room = rooms[id] else { return nil }
        // The creator of a replacement can outrank users whom nobody could unban in the old room.
        if let power = room.power, member != event.sender, power.permits(member, .ban),
            power.level(of: event.sender) <= power.level(of: member)
        {
            return nil
        }
        var kept = event
        // A further restore can keep both the original and the copy, so their IDs must differ.
        let name = Array((id.raw + event.eventID.raw).utf8)
        kept.eventID = EventID(referenceHash: Digest(of: name).bytes)
        // The old room's key cannot decrypt the reason or the profile.
        (kept.senderSealed, kept.subjectSealed, kept.subjectKeyID) = ([], [], 0)
        (kept.contentSize, kept.depth) = (UInt32(event.clear.count), room.depth + 1)
        return restoredEvents.contains(kept.eventID) ? nil : kept
    }

    // MARK: Results

    /// Returns the exclusions of a user that stay in effect.
    private func exclusions(of user: UserID, in room: Room) -> [Exclusion] {
        let mayReturn =
            room.members[user]?.membership == "join" && forgetters[room.id]?[user] != true
        return room.exclusions[user, default: [:]].compactMap { id, exclusion in
            // A member who has moved to a replacement is still part of the conversation.
            let start = exclusion.kind == .leave ? .zero : exclusion.event.receivedAt
            let hasMoved = room.replacements.contains { later in
                generation(later) > generation(id)
                    && replacements[later]?.joins[user].map { $0 >= start } == true
            }
            if hasMoved, mayReturn, !exclusion.isBan { return nil }
            return departures.isUndone(exclusion.originalID, of: user) ? nil : exclusion
        }
    }

    /// Returns the earliest ban of each user, or else the earliest other exclusion that has an effect.
    private func exclusions(in room: Room) -> [StoredEvent] {
        room.exclusions.keys.sorted().compactMap { user in
            let all = exclusions(of: user, in: room).sorted {
                ($0.event.receivedAt, $0.event.eventID) < ($1.event.receivedAt, $1.event.eventID)
            }
            let hasLeft = (room.members[user]?.membership ?? "leave") == "leave"
            return (all.first(where: \.isBan) ?? (hasLeft ? nil : all.first))?.event
        }
    }

    /// Returns the later events that replace the shared state of erased users.
    private func successors(in room: Room, destroyedKeys: Set<UInt64>) -> [StoredEvent] {
        room.successors.sorted { $0.key < $1.key }
            .filter { room.sharedKeys[$0.key].map(destroyedKeys.contains) == true }.map(\.value)
    }

    private func narrowings(
        in room: Room,
        keys: [UInt64: SecretKey],
        destroyedKeys: Set<UInt64>
    ) -> [RuleHistory.Narrowing] {
        var rules = room.rules
        for event in successors(in: room, destroyedKeys: destroyedKeys) {
            rules.recordRestored(event)
        }
        let later = room.replacements.compactMap { id in
            replacements[id].map { (id: id, rules: $0.rules) }
        }
        return rules.narrowings(of: room.id, replacements: later) {
            $0.senderContent(in: $1, keys: keys)
        }
    }

    /// Returns the later events whose effect remains.
    func keptEventIDs(keys: [UInt64: SecretKey], destroyedKeys: Set<UInt64>) -> Set<EventID> {
        var kept = keptRedactions
        for room in rooms.values {
            for user in room.exclusions.keys {
                kept.formUnion(exclusions(of: user, in: room).map(\.originalID))
            }
            for narrowing in narrowings(in: room, keys: keys, destroyedKeys: destroyedKeys) {
                kept.formUnion(narrowing.causes.map(\.eventID))
            }
        }
        return kept
    }

    /// Returns the messages that remove the given users, by user key ID, from their restored rooms.
    func leaves(of users: [UserID: UInt64]) -> [LeaveRequested] {
        guard !users.isEmpty else { return [] }
        var leaves: [LeaveRequested] = []
        for (id, room) in rooms {
            for (user, state) in room.members where !["leave", "ban"].contains(state.membership) {
                guard let keyID = users[user] else { continue }
                leaves.append(LeaveRequested(userID: user, roomID: id, userKeyID: keyID))
            }
        }
        return leaves
    }

    /// Appends the kept events, and their effects on the accounts of the members.
    func appendEntries(
        in map: PartitionMap,
        homes: [UserID: PartitionID],
        of server: ServerName,
        keys: [UInt64: SecretKey],
        destroyedKeys: Set<UInt64>,
        with append: (PartitionID, [Fact]) throws -> LogIndex
    ) throws {
        for (id, room) in rooms.sorted(by: { $0.key < $1.key }) {
            let partition = map.partition(of: id)
            // The account receives the message at once, so that no client sees the earlier state.
            // An older message that is still in the outbox would overwrite it, so it follows again.
            func deliver(_ message: Fact, to user: UserID) throws {
                guard user.serverName == server.raw else { return }
                let home = homes[user] ?? map.hashPartition(of: user)
                _ = try append(home, [message])
                guard let last = room.members[user]?.eventID, !deliveredEvents.contains(last),
                    let payload = message.payload as? any PartitionMessage
                else { return }
                _ = try append(partition, [payload.queued(for: home)])
            }
            var clock = room.clock
            func appendEvent(_ original: StoredEvent) throws -> LogIndex {
                // The events are not appended in their original order.
                var event = original
                event.arrival = clock.arrival(
                    of: event,
                    receivedAt: event.receivedAt,
                    logTime: event.arrival?.logTime
                )
                clock.observe(event)
                return try append(
                    partition,
                    [.eventAppended(EventAppended(roomID: id, event: event))]
                )
            }
            // An erasure stays in effect, so the events that replaced the erased ones must stay too.
            for event in successors(in: room, destroyedKeys: destroyedKeys) {
                _ = try appendEvent(event)
            }
            let author = (UserID.serverNoticesUser(of: server), keyID: room.keyID)
            for narrowing in narrowings(in: room, keys: keys, destroyedKeys: destroyedKeys) {
                _ = try appendEvent(narrowing.event(in: id, at: room.depth + 1, server: author))
            }
            // An upgrade moves the directory entry to the replacement.
            if room.isListed, listings[id] == false,
                !room.replacements.contains(where: { listings[$0] == true })
            {
                _ = try append(
                    partition,
                    [.roomPublished(RoomPublished(roomID: id, isPublic: false))]
                )
            }
            let excluded = exclusions(in: room)
            for event in excluded {
                guard let member = event.member else { continue }
                let message = MembershipChanged(
                    userID: member,
                    roomID: id,
                    membership: membershipValue(event),
                    eventID: event.eventID,
                    sender: event.sender,
                    roomPartition: partition.raw,
                    position: StreamPosition(try appendEvent(event), 0).raw,
                    strippedState: [],
                    isDirect: false
                )
                try deliver(.membershipChanged(message), to: member)
            }
            // A new member event ends the forgetting, so an earlier one must then be repeated.
            let outside = Set(excluded.compactMap(\.member))
            for (user, isLater) in forgetters[id, default: [:]].sorted(by: { $0.key < $1.key }) {
                let hasLeft = ["leave", "ban"].contains(room.members[user]?.membership ?? "")
                let isExcluded = outside.contains(user)
                guard isLater ? hasLeft || isExcluded : hasLeft && isExcluded else { continue }
                let fact = Fact.roomForgotten(RoomForgotten(userID: user, roomID: id))
                _ = try append(homes[user] ?? map.hashPartition(of: user), [fact])
            }
            var pending: [EventID: UserID] = [:]
            for (user, state) in room.members where ["invite", "knock"].contains(state.membership) {
                pending[state.eventID] = user
            }
            for bytes in room.redactions {
                let event = try StoredEvent(bytes[...])
                _ = try appendEvent(event)
                guard let target = event.redacts, let version = room.version else { continue }
                let holders: [UserID] =
                    strippedEvents.contains(target)
                    ? pending.values.sorted() : pending[target].map { [$0] } ?? []
                for user in holders {
                    let message = StrippedStateRedacted(
                        roomID: id,
                        roomVersion: version,
                        eventID: target,
                        redactionID: event.eventID,
                        userIDs: [user]
                    )
                    try deliver(.strippedStateRedacted(message), to: user)
                }
            }
        }
    }
}

extension StoredEvent {
    fileprivate var slot: StateSlot? { stateKey.map { StateSlot(type.raw, $0.raw) } }

    /// The user whose membership the event sets, or nil if it is not a member event.
    var member: UserID? {
        type == "m.room.member" ? stateKey.map { UserID(trusted: $0.raw) } : nil
    }
}
