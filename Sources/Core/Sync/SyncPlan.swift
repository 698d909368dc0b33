package import MatrixRules
package import Primitives

/// Which rooms a sync must look at, from where to where, and the token that follows. Made from
/// the account's own records, the token and the applied positions, before any room is read.
///
/// Where the token knows more of a room's partition than this node has applied, nothing is told of its
/// rooms, and the token keeps its position. Of the account this node must hold all that the token knows.
package struct SyncPlan: Sendable {
    /// One room of the answer. Ranges are half-open in log indexes of the room's partition:
    /// after `since`, up to and including `until`.
    package enum Section: Hashable, Sendable {
        /// The user is in the room. `since` is nil when the room is new to this client: it gets
        /// the whole state and the newest events, whatever the token says.
        case join(since: LogIndex?, until: LogIndex)
        /// The user was in the room, up to the event at `last`. `since` as above.
        case leave(since: LogIndex?, last: UInt64)
        case invite
        case knock
    }

    package struct Room: Sendable {
        /// Index into the standings the plan was made from.
        package let standing: Int
        package let section: Section
    }

    package let rooms: [Room]
    /// Account data set after `accountSince` (nil: all of it) and up to `accountUntil`; nothing
    /// to read when `accountIsQuiet`.
    package let accountSince: LogIndex?
    package let accountUntil: LogIndex
    package let accountIsQuiet: Bool
    package let next: StreamToken
}

/// The records and positions a plan is made from.
package struct SyncPlanner: Sendable {
    package var since: StreamToken?
    package var incarnation: UInt64
    package var account: PartitionID
    package var fullState: Bool
    package var includeLeave: Bool
    /// Nothing of the account changed since the token, as far as the node knows.
    package var accountIsQuiet: Bool
    package var typing: TypingMark

    package init(
        since: StreamToken?,
        incarnation: UInt64,
        account: PartitionID,
        fullState: Bool,
        includeLeave: Bool,
        accountIsQuiet: Bool,
        typing: TypingMark
    ) {
        // A token of another incarnation counts positions of another history: start anew.
        self.since = since.flatMap { $0.incarnation == incarnation ? $0 : nil }
        self.incarnation = incarnation
        self.account = account
        self.fullState = fullState
        self.includeLeave = includeLeave
        self.accountIsQuiet = accountIsQuiet
        self.typing = typing
    }

    /// - Parameters:
    ///   - applied: how far this node has applied each partition.
    ///   - held: partitions that cannot be served right now; what happens in their rooms waits for
    ///     a later sync. They keep their positions in the token.
    ///   - activity: what is known of the standing at an index since the log index given.
    package func plan(
        _ standings: RoomStandings,
        applied: (PartitionID) -> LogIndex,
        holding held: Set<PartitionID> = [],
        activity: (Int, LogIndex) -> RoomActivity
    ) -> SyncPlan {
        let accountSince = since?.account
        // Rooms that had to wait are told from where the client knows their neighbours.
        let late = since?.positions.filter {
            $0.roomsUntil != nil && $0.index > applied($0.partition)
        }
        let held = late?.isEmpty == false ? held.union(late!.map(\.partition)) : held
        let until = accountUntil(standings, applied: applied, holding: held)
        var rooms: [SyncPlan.Room] = []
        var positions: [StreamToken.Position] = []
        positions.reserveCapacity(standings.homes.count)
        // Both are in the order of partitions.
        let places = since?.positions ?? []
        var next = 0
        for home in standings.homes {
            while next < places.count, places[next].partition < home.partition { next += 1 }
            let place =
                next < places.count && places[next].partition == home.partition ? places[next] : nil
            let applied = applied(home.partition)
            let known = place?.index
            let told = place?.roomsUntil ?? accountSince ?? .zero
            let isHeld = held.contains(home.partition)
            // Where the client knows what happened there, or most of it.
            let settled = fullState || isHeld ? nil : known.flatMap { $0 <= applied ? $0 : nil }
            let isQuiet = settled == applied
            var hasRooms = home.isJoined(until: until) && home.entered <= told
            // Most partitions, most of the time: all rooms are known, and nothing was said.
            for number in isQuiet && hasRooms ? 0..<0 : home.rooms {
                if let settled, standings.all[number].isKnown(entered: told, until: until),
                    isQuiet || activity(number, settled) == .quiet
                {
                    hasRooms = true
                    continue
                }
                let standing = standings.all[number]
                guard let membership = standing.membership(since: since, until: until) else {
                    continue
                }
                if membership == .join { hasRooms = true }
                // That somebody is invited or out is the account's to say.
                guard membership != .join || !isHeld else { continue }
                let section = section(
                    of: standing,
                    as: membership,
                    number,
                    accountSince,
                    applied: applied,
                    activity: activity
                )
                if let section { rooms.append(SyncPlan.Room(standing: number, section: section)) }
            }
            guard hasRooms else { continue }
            if !isHeld {
                #if PLANTED_BUGS
                let applied = PlantedBug.tokenSkips.isActive ? applied.next : applied
                #endif
                positions.append(.init(home.partition, max(applied, known ?? .zero)))
            } else if let known {
                let hasNews = home.entered > told
                positions.append(.init(home.partition, known, roomsUntil: hasNews ? told : nil))
            }
        }
        // A token may be ahead of this node: what it says is never taken back.
        return SyncPlan(
            rooms: rooms,
            accountSince: accountSince,
            accountUntil: until,
            accountIsQuiet: accountIsQuiet && accountSince != nil,
            next: StreamToken(
                incarnation: incarnation,
                account: max(until, accountSince ?? .zero),
                positions: positions,
                typing: typing
            )
        )
    }

    /// The account is served only as far as its rooms are: a record may arrive before this node
    /// has applied the member event it rests on, and waits then. So does a room to come into whose
    /// neighbours the token knows better: there is one position for them all.
    private func accountUntil(
        _ standings: RoomStandings,
        applied: (PartitionID) -> LogIndex,
        holding held: Set<PartitionID>
    ) -> LogIndex {
        var until = applied(account)
        let told = since?.account ?? .zero
        guard standings.newest > told else { return until }
        var isWaiting = false
        for standing in standings.all where standing.index > told {
            if standing.index > until {
                isWaiting = true
            } else if !held.contains(standing.partition),
                needs(standing) > applied(standing.partition)
            {
                isWaiting = true
                until = standing.index.previous
            }
        }
        // Of a room only the last record is there. Where the user came in since the token, and the last has
        // to wait, that they came in waits as well: a token past it says that its client knows the room.
        while isWaiting, since != nil,
            let cut = standings.all.first(where: {
                $0.entered > told && $0.entered <= until && $0.index > until
            })
        {
            until = cut.entered.previous
        }
        return until
    }

    /// What this node must have applied of a room's partition for a record to be told.
    private func needs(_ standing: RoomStanding) -> LogIndex {
        let event = StreamPosition(standing.position).index
        guard standing.membership == .join, let known = since?[standing.partition] else {
            return event
        }
        return max(event, known)
    }

    private func section(
        of standing: RoomStanding,
        as membership: Membership,
        _ number: Int,
        _ accountSince: LogIndex?,
        applied: LogIndex,
        activity: (Int, LogIndex) -> RoomActivity
    ) -> SyncPlan.Section? {
        let isNews = accountSince.map { standing.index > $0 } ?? true
        let enteredBefore = since.map { $0.knows(standing) } ?? false
        switch membership {
        case .join:
            guard enteredBefore, let since = since?[standing.partition] else {
                return .join(since: nil, until: applied)
            }
            guard since <= applied else { return nil }
            let known = since == applied ? RoomActivity.quiet : activity(number, since)
            if case .quiet = known, !fullState { return nil }
            return .join(since: since, until: applied)
        case .leave, .ban:
            if accountSince == nil {
                guard includeLeave, standing.entered > .zero else { return nil }
                return .leave(since: nil, last: standing.position)
            }
            guard isNews else { return nil }
            return .leave(since: leftSince(standing), last: standing.position)
        case .invite: return isNews || fullState ? .invite : nil
        case .knock: return isNews || fullState ? .knock : nil
        }
    }

    /// From where a room that the user is out of is told; nil for all of it. Who was out before, with no
    /// other room in the partition, has no position there: what is new to them is the last event alone.
    private func leftSince(_ standing: RoomStanding) -> LogIndex? {
        guard let since, standing.entered <= since.roomsUntil(standing.partition) else {
            return nil
        }
        if let known = since[standing.partition] { return known }
        return standing.previous == .join
            ? nil : StreamPosition(standing.position).index.previous
    }
}

extension StreamToken {
    /// Whether the client was told that its user had come into the room.
    package func knows(_ room: RoomStanding) -> Bool {
        self[room.partition] != nil && room.entered <= roomsUntil(room.partition)
    }
}

extension RoomStanding {
    /// The client was last told of the room before the event that this rests on: it has to hear that its user is
    /// out, though another of their devices has forgotten the room since.
    private func isUnheard(by token: StreamToken?) -> Bool {
        guard let token, token.knows(self), let known = token[partition] else { return false }
        return index > token.account && StreamPosition(position).index > known
    }

    /// The user is in, and the client knows it.
    fileprivate func isKnown(entered told: LogIndex, until: LogIndex) -> Bool {
        index <= until && entered <= told && membership == .join && !isForgotten
    }

    /// What the user is in the room as far as an answer goes that tells the account's records up to `until`; nil
    /// when the room is no part of it. A record that has to wait leaves somebody who was in before where they
    /// were: the token has a position for the room then. Whoever forgets a room was out already.
    package func membership(since token: StreamToken?, until: LogIndex) -> Membership? {
        if index <= until { return isForgotten && !isUnheard(by: token) ? nil : membership }
        guard let token, previous == .join, !isForgotten, entered <= token.account,
            token[partition] != nil
        else { return nil }
        return .join
    }
}
