import Encryption
import MatrixModel
import MatrixRules
import Primitives
import Projections

/// The calculation of the later bans, removals and redactions that a restore appends again.
///
/// A kept event is a copy of the original, which its room has already authorized. It stays valid if
/// its sender became a moderator after the restore point, and nothing is encrypted a second time.
struct RestoredRooms {
    /// A later ban, unban or removal.
    private struct Exclusion {
        /// The event for the restored room.
        var event: StoredEvent
        var originalID: EventID
        var isBan: Bool
    }

    private struct Room {
        var version: RoomVersion?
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
    }

    private var rooms: [RoomID: Room] = [:]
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
        rooms[created.roomID] = Room(version: RoomVersion(rawValue: created.version))
    }

    /// Records that the events before one of a Raft snapshot can have expired, which is not a gap.
    mutating func skipExpiredEvents(before next: EventAppended) {
        rooms[next.roomID]?.depth = next.event.depth
    }

    mutating func recordRestored(_ event: StoredEvent, in room: RoomID) {
        rooms[room]?.clock.observe(event)
        if let depth = rooms[room]?.depth, event.depth > depth + 1 { rooms[room]?.hasGap = true }
        rooms[room]?.depth = event.depth
        if event.redacts != nil { restoredEvents.insert(event.eventID) }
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

    mutating func recordDelivery(of eventID: EventID) { deliveredEvents.insert(eventID) }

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
        let (kind, subject) = fact.laterChange
        if let member = event.member, bans.record(event, of: member, in: fact.roomID) {
            restoredEvents.insert(event.eventID)
            return nil
        }
        let isUnban = kind == .removal && bans.replacesBan(event)
        let sender = ByteString(event.sender)
        return LaterChange(isUnban ? .unban : kind, by: sender, of: subject, at: time)
    }

    /// Processes a later entry before its events. A restore undoes an upgrade, so the exclusions
    /// from the replacement must apply to the old room.
    mutating func recordUpgrade(in facts: [Fact]) {
        var replacement: RoomID?
        // Any room can claim a predecessor, but only an upgrade has both facts in one entry.
        for fact in facts {
            if case .roomCreated(let created) = fact, rooms[created.roomID] == nil {
                replacement = created.roomID
            } else if case .eventAppended(let old) = fact, old.event.type == "m.room.tombstone",
                let replacement, replacement != old.roomID
            {
                recordUpgrade(of: old.roomID, to: replacement)
            }
        }
    }

    private mutating func recordUpgrade(of old: RoomID, to id: RoomID) {
        let replacement =
            replacements[id]
            ?? Replacement(
                origin: replacements[old]?.origin ?? old,
                generation: (replacements[old]?.generation ?? 0) + 1
            )
        if replacements.updateValue(replacement, forKey: id) == nil {
            bans.recordUpgrade(of: old, to: id)
        }
        // The original ban stands for its copy, so an unban in the replacement ends it.
        for member in bans.inheritedBans(of: id) {
            let ban = rooms[replacement.origin]?.exclusions[member]?.removeValue(forKey: old)
            rooms[replacement.origin]?.exclusions[member]?[id] = ban
        }
    }

    /// Processes a later event. The same events may be passed again in the same order.
    mutating func recordLater(
        _ fact: EventAppended,
        as kind: LaterChange.Kind,
        destroyedKeys: Set<UInt64>
    ) {
        let (id, event) = (fact.roomID, fact.event)
        if let target = event.redacts {
            // The event that replaced the target is undone, so a redaction would change a rule.
            guard rooms[id]?.policies.values.contains(target) == false,
                keptRedactions.insert(event.eventID).inserted
            else { return }
            rooms[id]?.redactions.append(event.encoded)
        } else if let slot = event.slot, rooms[id]?.sharedKeys[slot] != nil {
            if !destroyedKeys.contains(event.senderKeyID), rooms[id]?.successors[slot] == nil {
                rooms[id]?.successors[slot] = event
            }
        } else if let member = event.member {
            let origin = replacements[id]?.origin ?? id
            guard rooms[origin]?.members[member]?.membership != "ban" else { return }
            let isBanned = rooms[origin]?.exclusions[member]?[id]?.isBan == true
            // An unban does not make the user a member again, so it replaces the ban.
            if kind == .ban || kind == (isBanned ? .unban : .removal) {
                guard let kept = origin == id ? event : copy(event, excluding: member, from: origin)
                else { return }
                rooms[origin]?.exclusions[member, default: [:]][id] = Exclusion(
                    event: kept,
                    originalID: event.eventID,
                    isBan: kind == .ban
                )
            } else if !isBanned, membershipValue(event) == "join" {
                let generation = replacements[id]?.generation ?? 0
                for (room, exclusion) in rooms[origin]?.exclusions[member] ?? [:]
                where !exclusion.isBan && (replacements[room]?.generation ?? 0) <= generation {
                    rooms[origin]?.exclusions[member]?[room] = nil
                }
            }
        }
    }

    /// Returns a replacement's event for the restored room, or nil if it must not be appended.
    private func copy(
        _ event: StoredEvent,
        excluding member: UserID,
        from id: RoomID
    ) -> StoredEvent? {
        guard let room = rooms[id] else { return nil }
        // The creator of a replacement can outrank users whom nobody could unban in the old room.
        if let power = room.power, power.permits(member, .ban),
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

    /// Returns the earliest ban of each user, or else the earliest removal that has an effect.
    private func exclusions(in room: Room) -> [StoredEvent] {
        room.exclusions.sorted { $0.key < $1.key }.compactMap { user, byRoom in
            let all = byRoom.values.sorted {
                ($0.event.receivedAt, $0.event.eventID) < ($1.event.receivedAt, $1.event.eventID)
            }
            let hasLeft = (room.members[user]?.membership ?? "leave") == "leave"
            return (all.first(where: \.isBan) ?? (hasLeft ? nil : all.first))?.event
        }
    }

    /// The later events whose effect remains.
    var keptEventIDs: Set<EventID> {
        let kept = rooms.values.flatMap(\.exclusions.values).flatMap(\.values)
        return keptRedactions.union(kept.map(\.originalID))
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
            for (slot, event) in room.successors.sorted(by: { $0.key < $1.key }) {
                guard let key = room.sharedKeys[slot], destroyedKeys.contains(key) else { continue }
                _ = try appendEvent(event)
            }
            for event in exclusions(in: room) {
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
