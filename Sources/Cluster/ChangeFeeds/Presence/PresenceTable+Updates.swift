package import MatrixModel
import Primitives

/// The presence events to send in one sync response, and the client's next cursor.
package struct PresenceUpdates: Hashable, Sendable {
    package var events: [PresenceEvent] = []
    /// The client's cursor after it has received these events.
    package var cursor: PresenceCursor?
    /// False if the client may already have received all of these events from another node.
    package var isUnseen = false
    /// Whether more events remain for the next response.
    package var hasMore = false
}

extension PresenceTable {
    /// The maximum number of presence events in one response.
    static let updatesMax = 500
    /// The period before its cursor for which changes are sent again to a client that comes from
    /// another node. Nodes receive a change at different times, and their clocks differ.
    static let overlapMilliseconds: UInt64 = 15_000
    /// The minimum time between two wake-ups of one user's syncs.
    private var wakeIntervalMilliseconds: UInt64 { 2 * intervalMilliseconds }
    /// The maximum number of users woken in one tick.
    static let wakesMax = 200
    private static let wakeScanMax = 10_000

    /// Returns the presence changes since `cursor` of `userID` and of the users who share a room.
    ///
    /// - Parameter newRooms: The rooms that the user has joined since the cursor. Their members who
    ///   are not offline are included even if unchanged.
    /// - Returns: Nil if the user's rooms must be read first.
    mutating func updates(
        for userID: UserID,
        since cursor: PresenceCursor?,
        newRooms: [RoomID],
        now: WallTime
    ) -> PresenceUpdates? {
        guard let viewer = number(of: userID) else { return PresenceUpdates(cursor: cursor) }
        guard readVersion(of: userID) == nil else { return nil }
        users[viewer].isListening = true
        // Changes that are still to arrive from peers may be older than a cursor issued now, and
        // the client would skip them.
        guard isSynchronised else { return PresenceUpdates(cursor: cursor) }
        let isOwn = cursor?.tableID == instanceID
        var from = WallTime.zero
        let known = WallTime(milliseconds: cursor?.timestamp ?? 0)
        if cursor != nil {
            let time = min(known, max(now, lastStamp))
            from = isOwn ? time : time.subtracting(milliseconds: Self.overlapMilliseconds)
            if !isOwn, known <= knownSince { staleViewers.insert(userID) }
        }
        let viewerRooms = users[viewer].rooms
        guard
            lastChange > from && viewerRooms.contains(where: { rooms[Int($0)].changed > from })
                || !newRooms.isEmpty || stamps[viewer] > from
        else { return PresenceUpdates(cursor: isOwn ? cursor : self.cursor(now)) }

        let found = changed(since: from, isFirst: cursor == nil, viewer, newRooms)
        guard !found.isEmpty else {
            return PresenceUpdates(cursor: isOwn ? cursor : self.cursor(now))
        }
        var updates = PresenceUpdates(cursor: self.cursor(now))
        let included = found.prefix(Self.updatesMax)
        if included.count < found.count {
            updates.hasMore = true
            updates.cursor = PresenceCursor(
                tableID: instanceID,
                timestamp: stamps[included.last!].milliseconds
            )
        }
        updates.events = included.map {
            presenceEvent($0, as: users[$0].published ?? .offline, now)
        }
        updates.isUnseen =
            !newRooms.isEmpty
            || included.contains { ($0 == viewer ? users[$0].ownChange : stamps[$0]) > known }
        return updates
    }

    /// Returns the numbers of the users to report. If they do not fit into one response, they are
    /// sorted by the time of their change.
    private mutating func changed(
        since from: WallTime,
        isFirst: Bool,
        _ viewer: Int,
        _ newRooms: [RoomID]
    ) -> [Int] {
        round += 2
        let (known, new) = (round, round + 1)
        for room in users[viewer].rooms { rooms[Int(room)].round = known }
        let entered = newRooms.compactMap { roomNumbers[$0] }
        for room in entered { rooms[Int(room)].round = new }
        var found: [Int] = []
        for number in candidates(for: viewer, since: from, entered) {
            let isUnseen = stamps[number] > from
            guard isUnseen || !newRooms.isEmpty, stamps[number] > .zero else { continue }
            // A client treats a user for whom it has no presence as offline.
            if isFirst || !isUnseen, users[number].published ?? .offline == .offline { continue }
            let least = isUnseen ? known : new
            let isIncluded =
                number == viewer
                ? isUnseen : users[number].rooms.contains { rooms[Int($0)].round >= least }
            if isIncluded { found.append(number) }
        }
        if found.count > Self.updatesMax { found.sort { stamps[$0] < stamps[$1] } }
        return found
    }

    /// Returns, in ascending order, a superset of the users that `changed` reports. During a morning
    /// wave of logins almost every sync gets here, so the work must not grow with the whole table.
    private func candidates(for viewer: Int, since from: WallTime, _ entered: [Int32]) -> [Int] {
        let active = users[viewer].rooms.filter { rooms[Int($0)].changed > from }
        let work = (active + entered).reduce(0) { $0 + rooms[Int($1)].members.count }
        // The rooms of a user who is in many large rooms overlap.
        guard work < users.count else { return Array(users.indices) }
        var candidates: Set = [viewer]
        for room in entered { candidates.formUnion(rooms[Int(room)].members) }
        for room in active {
            for member in rooms[Int(room)].members where stamps[member] > from {
                candidates.insert(member)
            }
        }
        return candidates.sorted()
    }

    /// Returns a cursor that precedes the stamps of all future changes.
    private mutating func cursor(_ now: WallTime) -> PresenceCursor {
        lastStamp = max(lastStamp, now)
        return PresenceCursor(tableID: instanceID, timestamp: lastStamp.milliseconds)
    }

    func presenceEvent(_ userID: UserID, now: WallTime) -> PresenceEvent {
        guard let number = numbers[userID] else {
            return PresenceEvent(userID, .offline, activeAgo: nil, status: "")
        }
        return presenceEvent(number, as: users[number].presence(at: now), now)
    }

    private func presenceEvent(
        _ number: Int,
        as presence: Presence,
        _ now: WallTime
    ) -> PresenceEvent {
        let user = users[number]
        let active = presence == .offline ? user.publishedActive : user.active
        return PresenceEvent(
            user.userID,
            presence,
            activeAgo: active == .zero ? nil : now.milliseconds(since: active),
            status: user.status.text
        )
    }

    /// Returns the users whose syncs must be woken because presence changed in their rooms.
    ///
    /// Users are checked round-robin and rate-limited, so that many changes cost little more than
    /// one and clients are not all woken at once.
    mutating func usersToWake(now: WallTime) -> [UserID] {
        var woken: [UserID] = []
        for _ in 0..<min(users.count, Self.wakeScanMax) where woken.count < Self.wakesMax {
            wakeCursor = (wakeCursor + 1) % users.count
            let number = wakeCursor
            let checked = users[number].checked
            guard users[number].isListening, checked < lastChange,
                users[number].lastWoken.adding(milliseconds: wakeIntervalMilliseconds) <= now
            else { continue }
            users[number].checked = lastStamp
            guard
                users[number].ownChange > checked
                    || users[number].rooms.contains(where: { rooms[Int($0)].changed > checked })
            else { continue }
            users[number].isListening = false
            users[number].lastWoken = now
            woken.append(users[number].userID)
        }
        return woken
    }

    mutating func takeStaleViewers(_ count: Int) -> [UserID] {
        guard !staleViewers.isEmpty else { return [] }
        let taken = Array(staleViewers.prefix(count))
        staleViewers.subtract(taken)
        return taken
    }

    /// Marks the published presence of untracked users as unknown, because clients may still show
    /// them as online. Unless they return soon, they are published as offline.
    mutating func markUnknown(_ userIDs: some Sequence<UserID>) {
        for userID in userIDs where numbers[userID] == nil {
            guard let number = number(of: userID) else { return }
            users[number].published = nil
        }
    }
}
