import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// An accumulator for `device_lists` in a sync: users whose devices changed, who joined an
/// encrypted room, or who no longer share one.
struct DeviceLists {
    private(set) var changed: Set<UserID> = []
    /// The users who left, with the rooms that they left. Their accounts' partitions may not have
    /// applied the leave yet.
    private(set) var departed: [UserID: Set<RoomID>] = [:]

    var isEmpty: Bool { changed.isEmpty && departed.isEmpty }

    /// The maximum number of departed users to examine. An omitted user is reported when the two
    /// users next share a room.
    static let departedMax = 500
    /// The work of hashing an identifier, in the units of `EventLoopBudget`.
    private static let workPerID = 32

    /// Records the device list changes of one room.
    ///
    /// - Parameter since: The client's position in the room's partition, if it has one.
    /// - Parameter isNew: Whether the room is new to the client. All members of an encrypted room
    ///   then count as changed.
    /// - Parameter until: The inclusive end.
    mutating func note(
        _ roomID: RoomID,
        since: LogIndex?,
        isNew: Bool,
        until: LogIndex,
        _ view: ReadView
    ) throws {
        if let since, !isNew,
            let changes = try view.cachedDeviceListChanges(in: roomID, since: since, until: until)
        {
            try view.eventLoopBudget?.spend(changes.count * Self.workPerID)
            for change in changes { note(change.user, change.membership, in: roomID) }
            return
        }
        guard let room = try view.rows(of: roomID) else { return }
        let reader = room.reader
        // Key changes count in every room, but membership changes only in encrypted rooms.
        changed.formUnion(
            try reader.deviceLists(in: room.room, since: since ?? .zero, until: until)
        )
        guard try reader.state("m.room.encryption", in: room.room) != nil else { return }
        guard let since, !isNew else { return try addAllMembers(in: room) }
        let changes = try reader.stateChanges(
            in: room.room,
            from: .after(since),
            to: .after(until)
        )
        if changes.contains(where: { $0.row.type == "m.room.encryption" }) {
            return try addAllMembers(in: room)
        }
        for key in Set(changes.filter { $0.row.type == "m.room.member" }.map(\.row.stateKey)) {
            guard let event = try reader.state("m.room.member", key, in: room.room)?.event else {
                continue
            }
            note(UserID(trusted: key.raw), Membership(ofContent: event.clear[...]), in: room.roomID)
        }
    }

    private mutating func note(_ user: UserID, _ membership: Membership?, in roomID: RoomID) {
        switch membership {
        case .join, .invite: changed.insert(user)
        case .leave, .ban: noteDeparted(user, from: roomID)
        case .knock, nil: break
        }
    }

    private mutating func noteDeparted(_ user: UserID, from roomID: RoomID) {
        guard departed.count < Self.departedMax || departed[user] != nil else { return }
        departed[user, default: []].insert(roomID)
    }

    mutating func addAllMembers(in room: RoomRows) throws {
        try room.reader.states(of: room.room, type: "m.room.member") { member in
            let membership = Membership(ofContent: member.event.clear[...])
            if membership == .join || membership == .invite {
                changed.insert(UserID(trusted: member.event.stateKey?.raw ?? ""))
            }
            return true
        }
    }

    /// Records the members of a room that the user left with the event at `last`. Later membership
    /// changes are not revealed, however often the user repeats an old token.
    mutating func noteLeft(_ access: RoomAccess, at last: StreamPosition) throws {
        let (room, reader) = (access.rows, access.rows.reader)
        guard access.visible.hasEverJoined,
            try reader.state("m.room.encryption", "", in: room.room, at: last) != nil
        else { return }
        var changedSince: [UserID] = []
        try reader.states(of: room.room, type: "m.room.member") { member in
            let user = UserID(trusted: member.event.stateKey?.raw ?? "")
            if member.position > last {
                changedSince.append(user)
            } else if Membership(ofContent: member.event.clear[...]) == .join {
                noteDeparted(user, from: room.roomID)
            }
            return departed.count < Self.departedMax
        }
        for user in changedSince where departed.count < Self.departedMax {
            let earlier = try reader.state(
                "m.room.member",
                ByteString(user),
                in: room.room,
                at: last
            )
            if earlier?.row.word == "join" { noteDeparted(user, from: room.roomID) }
        }
    }

    /// Writes the `changed` and `left` lists.
    ///
    /// - Parameter keyChanges: The users whose keys changed, independently of any room.
    /// - Parameter rooms: The rooms that the user has joined.
    func write(
        into section: inout DeviceSection,
        for user: UserID,
        keyChanges: [UserID],
        in rooms: @autoclosure () -> [RoomID],
        _ view: ReadView
    ) throws {
        var changed = changed
        changed.remove(user)
        changed.formUnion(keyChanges)
        section.changed = changed.sorted()
        guard !departed.isEmpty else { return }
        let rooms = rooms()
        section.left = try departed.filter { other, gone in
            guard other != user, !changed.contains(other) else { return false }
            try view.eventLoopBudget?.spend(rooms.count * Self.workPerID)
            let cache = view.service.caches.deviceKeys.joinedRooms
            let theirs = try view.cached(cache, of: other, \.lastMembership) {
                let theirs = Set(try view.rooms(of: other))
                return (theirs, 192 + 96 * theirs.count)
            }
            return !rooms.contains { theirs?.contains($0) == true && !gone.contains($0) }
        }.map(\.key)
    }
}

extension DeviceSection {
    /// Creates a section with the key counts, which every response contains.
    init(_ deviceCounts: DeviceCountsRow) {
        self.init()
        oneTimeKeys = deviceCounts.oneTime
        unusedFallbacks = deviceCounts.unusedFallbacks
    }
}

extension SyncFetch {
    /// The maximum number of to-device messages in one response. The next sync returns the rest
    /// immediately.
    static let messagesMax = 100
    /// The size limit of the to-device messages in one response. The last message may exceed it.
    static let messageBytesMax = 1 << 20

    /// Returns the device's section of a sync, the position of its last to-device message, and
    /// whether more messages may be pending.
    ///
    /// - Parameter messageOnlyRooms: The rooms without membership or device changes.
    func deviceSection(
        _ plan: SyncPlan,
        _ messageOnlyRooms: Set<Int>,
        deferring deferred: Set<PartitionID>
    ) throws -> (section: DeviceSection, last: StreamPosition, hasMore: Bool) {
        var last = since?.toDevice ?? sync.toDeviceAfterReset
        // A device without keys may be about to publish them, and may already track other users'
        // keys.
        let deviceCounts = account.deviceCounts.value[sync.requester.deviceID] ?? DeviceCountsRow()
        var section = DeviceSection(deviceCounts)
        var hasMore = false
        if deviceCounts.waiting > 0 { hasMore = try addMessages(to: &section, &last) }
        // An initial sync needs no device list changes, because the client tracks no devices yet.
        if since != nil || sync.isReset {
            try addLists(plan, excluding: messageOnlyRooms, deferring: deferred, to: &section)
        }
        return (section, last, hasMore)
    }

    /// Adds the to-device messages after `last`, and returns whether it reached a limit.
    @discardableResult
    func addMessages(
        to section: inout DeviceSection,
        _ last: inout StreamPosition,
        limit: Int = SyncFetch.messagesMax
    ) throws -> Bool {
        let known = last
        let acknowledged = view.service.toDeviceCleaner.acknowledged(by: sync.requester)
        var delivered: [StreamPosition] = []
        var bytes = 0
        try view.reader(sync.account).toDevice(user, sync.requester.deviceID) { position, row in
            guard position > known, !acknowledged.contains(position) else {
                delivered.append(position)
                return delivered.count < AcknowledgeToDevice.positionsMax
            }
            guard position.index <= applied(sync.account),
                section.messages.count < min(limit, Self.messagesMax),
                bytes < Self.messageBytesMax
            else { return false }
            last = position
            bytes += row.sealed.count
            #if PLANTED_BUGS
            if PlantedBug.inboxEmptiedEarly.isActive { delivered.append(position) }
            #endif
            // A message whose key was destroyed is skipped.
            if let content = try view.decryptor.decrypt(row.sealed, for: .toDevice(user, row.type))
            {
                section.messages.append(
                    DeviceSection.Message(sender: row.sender, type: row.type, content: content)
                )
            }
            return true
        }
        view.service.toDeviceCleaner.remove(delivered, of: sync.requester)
        return section.messages.count >= min(limit, Self.messagesMax)
            || bytes >= Self.messageBytesMax
    }

    func addLists(
        _ plan: SyncPlan,
        excluding messageOnlyRooms: Set<Int>,
        deferring deferred: Set<PartitionID>,
        to section: inout DeviceSection
    ) throws {
        var lists = DeviceLists()
        for room in plan.rooms where !messageOnlyRooms.contains(room.roomMembership) {
            let entry = account.memberships[room.roomMembership]
            guard !deferred.contains(entry.partition) else { continue }
            switch room.section {
            case .join(let since, let until):
                // A forged token can cause the log entry with the user's leave to be deferred.
                guard entry.membership == .join else { continue }
                try lists.note(
                    entry.roomID,
                    since: self.since?[entry.partition],
                    isNew: since == nil,
                    until: until,
                    view
                )
            case .leave(.some, let last) where entry.previous == .join:
                guard let access = try view.roomAccess(to: entry.roomID, as: user) else { continue }
                try lists.noteLeft(access, at: StreamPosition(last))
            default: break
            }
        }
        let known = since?.account ?? .zero
        let keyChanges = account.keyChanges.value.filter { $0.value > known }.map(\.key)
        guard !lists.isEmpty || !keyChanges.isEmpty else { return }
        try lists.write(
            into: &section,
            for: user,
            keyChanges: keyChanges,
            in: account.memberships.filter { $0.membership == .join }.map(\.roomID),
            view
        )
    }
}
