import MatrixModel
import Primitives

/// Selects the presence changes for a sync response, and the users whose syncs are woken.
extension PresenceTable {
    /// The maximum number of presence events in one response.
    static let updatesMax = 500
    /// The maximum number of presence events that accompany other updates.
    static let incidentalUpdatesMax = 20
    /// The number of pending changes in one room above which a client's backlog is large.
    private static let smallBacklogMax = 100
    /// The period before its cursor for which changes are sent again to a client that comes from
    /// another node. Nodes receive a change at different times, and their clocks differ.
    static let overlapMilliseconds: UInt64 = 15_000
    /// The minimum time between two wake-ups of one user's syncs.
    private var wakeIntervalMilliseconds: UInt64 { 2 * intervalMilliseconds }
    /// The maximum number of users woken in one tick.
    static let wakesMax = 200
    private static let wakeScanMax = 10_000

    /// Returns the presence changes since `cursor` of `userID` and of the users who share a room.
    /// If they do not all fit, it returns the oldest, and a later tick wakes the user for the rest.
    /// A large backlog advances only just after such a wake-up, which limits its cost to the node.
    ///
    /// - Parameter newRooms: The rooms that the user has joined since the cursor. Their members who
    ///   are not offline are included even if unchanged.
    /// - Returns: Nil if the user's rooms must be read first.
    mutating func updates(
        for userID: UserID,
        since cursor: PresenceCursor?,
        newRooms: [RoomID],
        in response: PresenceUpdates.Response,
        now: WallTime
    ) -> PresenceUpdates? {
        guard let viewer = number(of: userID) else { return PresenceUpdates(cursor: cursor) }
        guard readVersion(of: userID) == nil else { return nil }
        let isWoken = !users[viewer].isListening && users[viewer].lastWoken > .zero
        if response == .longPoll, isWoken {
            users[viewer].turnEnd = now.adding(milliseconds: intervalMilliseconds)
        }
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
        guard lastChange > from || !newRooms.isEmpty else {
            return PresenceUpdates(cursor: isOwn ? cursor : self.cursor(now))
        }
        // New rooms and another node's cursor add older changes. A short page of those would move
        // the cursor backwards.
        let isFullPage =
            !isOwn || !newRooms.isEmpty || response == .immediate
            || response == .longPoll && now < users[viewer].turnEnd
        if !isFullPage, !isWoken, from < users[viewer].backlogStamp,
            users[viewer].lastWoken.adding(milliseconds: intervalMilliseconds) <= now
        {
            users[viewer].checked = .zero
            return PresenceUpdates(cursor: cursor)
        }
        let limit = isFullPage ? Self.updatesMax : Self.incidentalUpdatesMax
        var (found, examinedCount) = changed(
            since: from,
            isFirst: cursor == nil,
            viewer,
            newRooms,
            count: limit + 1
        )
        var updates = PresenceUpdates(cursor: isOwn && found.isEmpty ? cursor : self.cursor(now))
        updates.examinedCount = examinedCount
        let hasMore = found.count > limit
        if hasMore {
            found.sort { stamps[$0] < stamps[$1] }
            // Stamps from another node can be equal, and a cursor cannot point between those.
            let last = stamps[found[limit - 1]]
            found.removeAll { stamps[$0] > last }
            updates.cursor = PresenceCursor(tableID: instanceID, timestamp: last.milliseconds)
            users[viewer].checked = .zero
            users[viewer].backlogStamp = backlogStamp(of: viewer)
        }
        updates.events = found.map { users[$0].publishedEvent(at: now) }
        let isUnseen =
            !newRooms.isEmpty
            || found.contains { ($0 == viewer ? users[$0].ownChange : stamps[$0]) > known }
        updates.endsLongPoll = isUnseen && (isFullPage || !hasMore)
        return updates
    }

    /// Returns the stamp before which a cursor has a large backlog in one of the user's rooms.
    private func backlogStamp(of viewer: Int) -> WallTime {
        users[viewer].rooms.reduce(WallTime.zero) { stamp, room in
            let older = rooms[Int(room)].members.dropLast(Self.smallBacklogMax)
            return older.last.map { max(stamp, stamps[$0]) } ?? stamp
        }
    }

    /// Returns users to report, in no particular order. The result includes the `count` oldest
    /// changes, and may omit later ones.
    private mutating func changed(
        since from: WallTime,
        isFirst: Bool,
        _ viewer: Int,
        _ newRooms: [RoomID],
        count: Int
    ) -> (numbers: [Int], examinedCount: Int) {
        round += 1
        var found: [Int] = []
        found.reserveCapacity(count)
        var examinedCount = 0
        var latest = WallTime.distantFuture
        func add(_ members: ArraySlice<Int>) {
            var reported = 0
            for number in members {
                guard stamps[number] <= latest else { return }
                examinedCount += 1
                let isUnseen = stamps[number] > from
                if number == viewer, !isUnseen { continue }
                // A client treats a user for whom it has no presence as offline.
                if isFirst || !isUnseen, users[number].published ?? .offline == .offline {
                    continue
                }
                if rounds[number] != round { found.append(number) }
                rounds[number] = round
                reported += 1
                if reported == count { latest = stamps[number] }
            }
        }
        if stamps[viewer] > from { add([viewer]) }
        for room in newRooms.compactMap({ roomNumbers[$0] }) {
            add(members(of: room, changedAfter: .zero))
        }
        for room in users[viewer].rooms where rooms[Int(room)].changed > from {
            add(members(of: room, changedAfter: from))
        }
        found.removeAll { stamps[$0] > latest }
        return (found, examinedCount)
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
        let presence = users[number].presence(at: now)
        return PresenceEvent(
            userID,
            presence,
            activeAgo: users[number].activeAgo(as: presence, at: now),
            status: users[number].status.text
        )
    }

    /// Returns the users whose syncs must be woken because presence changed in their rooms.
    ///
    /// Users are checked round-robin and rate-limited, so that many changes cost little more than
    /// one and clients are not all woken at once.
    mutating func usersToWake(now: WallTime) -> [UserID] {
        // A sync would receive nothing yet, and the same change does not wake it again.
        guard isSynchronised else { return [] }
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
