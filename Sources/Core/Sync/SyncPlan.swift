package import MatrixRules
package import Primitives

/// The rooms and log ranges that one sync must read, and the next token. It is computed from the
/// account's data, the client's token and the applied indexes, before any room is read.
///
/// If the token is ahead of this node in a room's partition, that partition's rooms are omitted and
/// the token keeps its position. If it is ahead in the account's partition, only the joined rooms
/// that this node knows continue.
package struct SyncPlan: Sendable {
    /// The section of the response in which a room appears. Ranges are log indexes of the room's
    /// partition, from after `since` up to and including `until`.
    package enum Section: Hashable, Sendable {
        /// The user is joined. `since` is nil if the room is new to the client, which then receives
        /// the full state and the latest events regardless of the token.
        case join(since: LogIndex?, until: LogIndex)
        /// The user was in the room up to the event at `last`. `since` has the same meaning as for
        /// `join`.
        case leave(since: LogIndex?, last: UInt64)
        case invite
        case knock
    }

    /// A room to include in the response.
    package struct Room: Sendable {
        /// The room's index in the `RoomMemberships` from which the plan was made.
        package let roomMembership: Int
        package let section: Section
    }

    package let rooms: [Room]
    /// Account data is read from after `accountSince` (from the start if nil) up to `accountUntil`.
    /// Nothing needs to be read if `accountIsQuiet` is true.
    package let accountSince: LogIndex?
    package let accountUntil: LogIndex
    package let accountIsQuiet: Bool
    package let next: StreamToken
}

/// The rooms that a sync without a valid token reports as left.
package enum LeftRooms: Sendable {
    case none
    /// The rooms from which the user was kicked or banned, so that a new session shows the reason.
    case removed
    /// All rooms that the user had joined and has not forgotten (`include_leave`).
    case entered
    /// Even forgotten rooms and declined invitations, which a client with an obsolete token may
    /// still show.
    case all

    /// Returns whether a room that the user has left is included.
    package func contains(_ room: RoomMembership) -> Bool {
        switch self {
        case .none: false
        case .removed: room.wasRemoved
        case .entered: room.entered > .zero && !room.isForgotten
        case .all: true
        }
    }
}

/// A planner that computes a `SyncPlan` from a sync request's parameters and the user's room
/// memberships.
package struct SyncPlanner: Sendable {
    package var since: StreamToken?
    package var timelineNumber: UInt64
    package var account: PartitionID
    package var fullState: Bool
    package var leftRooms: LeftRooms
    /// Whether the account is known to be unchanged since the token.
    package var accountIsQuiet: Bool
    package var typing: TypingCursor

    package init(
        since: StreamToken?,
        timelineNumber: UInt64,
        account: PartitionID,
        fullState: Bool,
        leftRooms: LeftRooms,
        accountIsQuiet: Bool,
        typing: TypingCursor
    ) {
        // A token from another cluster timeline refers to a different history, so perform an
        // initial sync.
        self.since = since.flatMap { $0.timelineNumber == timelineNumber ? $0 : nil }
        self.timelineNumber = timelineNumber
        self.account = account
        self.fullState = fullState
        self.leftRooms = leftRooms
        self.accountIsQuiet = accountIsQuiet
        self.typing = typing
    }

    /// Computes the plan for one sync.
    ///
    /// - Parameter applied: Returns this node's applied index for a partition.
    /// - Parameter held: The partitions that cannot currently be served. Their rooms' updates wait
    ///   for a later sync, and they keep their positions in the token.
    /// - Parameter activity: Returns what is known about changes to the room at an index of
    ///   `memberships` since a log index.
    package func plan(
        _ memberships: RoomMemberships,
        applied: (PartitionID) -> LogIndex,
        holding held: Set<PartitionID> = [],
        activity: (Int, LogIndex) -> RoomActivity
    ) -> SyncPlan {
        let accountSince = since?.account
        // Deferred rooms must be sent from the token's position for their partition, so hold that
        // partition until this node reaches the position.
        let late = since?.positions.filter {
            $0.roomsUntil != nil && $0.index > applied($0.partition)
        }
        let held = late?.isEmpty == false ? held.union(late!.map(\.partition)) : held
        let until = accountUntil(memberships, applied: applied, holding: held)
        var rooms: [SyncPlan.Room] = []
        var positions: [StreamToken.Position] = []
        positions.reserveCapacity(memberships.partitions.count)
        // Both lists are sorted by partition.
        let tokenPositions = since?.positions ?? []
        var next = 0
        for partitionRooms in memberships.partitions {
            while next < tokenPositions.count,
                tokenPositions[next].partition < partitionRooms.partition
            { next += 1 }
            let tokenPosition =
                next < tokenPositions.count
                    && tokenPositions[next].partition == partitionRooms.partition
                ? tokenPositions[next] : nil
            let applied = applied(partitionRooms.partition)
            let known = tokenPosition?.index
            let sentUntil = tokenPosition?.roomsUntil ?? accountSince ?? .zero
            let isHeld = held.contains(partitionRooms.partition)
            // The client's position in this partition, if an incremental sync can start from it.
            let settled = fullState || isHeld ? nil : known.flatMap { $0 <= applied ? $0 : nil }
            let isQuiet =
                settled.map { index in
                    index == applied
                        || partitionRooms.rooms.allSatisfy { activity($0, index) == .quiet }
                } ?? false
            var hasRooms =
                partitionRooms.isJoined(until: until) && partitionRooms.entered <= sentUntil
            // Skip the loop in the common case that the client knows all rooms and nothing has
            // changed.
            for number in isQuiet && hasRooms ? 0..<0 : partitionRooms.rooms {
                if let settled, memberships.all[number].isKnown(entered: sentUntil, until: until),
                    isQuiet || activity(number, settled) == .quiet
                {
                    hasRooms = true
                    continue
                }
                let roomMembership = memberships.all[number]
                let isLeft =
                    roomMembership.membership == .leave || roomMembership.membership == .ban
                let membership =
                    leftRooms == .all && isLeft && roomMembership.index <= until
                    ? roomMembership.membership
                    : roomMembership.membership(since: since, until: until)
                guard let membership else {
                    continue
                }
                if membership == .join { hasRooms = true }
                // Invitations and departures come from the account's data, so they are sent even
                // for a held partition.
                guard membership != .join || !isHeld else { continue }
                let section = section(
                    of: roomMembership,
                    as: membership,
                    number,
                    accountSince,
                    applied: applied,
                    activity: activity
                )
                if let section {
                    rooms.append(SyncPlan.Room(roomMembership: number, section: section))
                }
            }
            guard hasRooms else { continue }
            if !isHeld {
                #if PLANTED_BUGS
                let applied = PlantedBug.tokenSkips.isActive ? applied.next : applied
                #endif
                positions.append(.init(partitionRooms.partition, max(applied, known ?? .zero)))
            } else if let known {
                let hasNewJoins = partitionRooms.entered > sentUntil
                positions.append(
                    .init(
                        partitionRooms.partition,
                        known,
                        roomsUntil: hasNewJoins ? sentUntil : nil
                    )
                )
            }
        }
        if let since, since.account > applied(account) {
            positions = since.positions(advancedTo: positions, knowingRoomsUntil: applied(account))
        }
        // The client's token may be ahead of this node, and positions must never move backwards.
        return SyncPlan(
            rooms: rooms,
            accountSince: accountSince,
            accountUntil: until,
            accountIsQuiet: accountIsQuiet && accountSince != nil,
            next: StreamToken(
                timelineNumber: timelineNumber,
                account: max(until, accountSince ?? .zero),
                positions: positions,
                typing: typing
            )
        )
    }

    /// Returns the index up to which the account's log can be served.
    ///
    /// A membership change waits until this node has applied the corresponding member event. A join
    /// also waits while the token is ahead of this node in the room's partition, because all rooms
    /// of a partition share one position.
    private func accountUntil(
        _ memberships: RoomMemberships,
        applied: (PartitionID) -> LogIndex,
        holding held: Set<PartitionID>
    ) -> LogIndex {
        var until = applied(account)
        let sentUntil = since?.account ?? .zero
        guard memberships.newest > sentUntil else { return until }
        var isWaiting = false
        for roomMembership in memberships.all where roomMembership.index > sentUntil {
            if roomMembership.index > until {
                isWaiting = true
            } else if !held.contains(roomMembership.partition),
                requiredIndex(roomMembership) > applied(roomMembership.partition)
            {
                isWaiting = true
                until = roomMembership.index.previous
            }
        }
        // Only the latest membership of a room is stored. If it must wait, a join since the token
        // must also wait, because a token beyond the join implies that the client knows the room.
        while isWaiting, since != nil,
            let cut = memberships.all.first(where: {
                $0.entered > sentUntil && $0.entered <= until && $0.index > until
            })
        {
            until = cut.entered.previous
        }
        return until
    }

    /// Returns the index that this node must have applied in the room's partition before it can
    /// send the membership.
    private func requiredIndex(_ roomMembership: RoomMembership) -> LogIndex {
        let event = StreamPosition(roomMembership.position).index
        guard roomMembership.membership == .join, let known = since?[roomMembership.partition]
        else {
            return event
        }
        return max(event, known)
    }

    private func section(
        of roomMembership: RoomMembership,
        as membership: Membership,
        _ number: Int,
        _ accountSince: LogIndex?,
        applied: LogIndex,
        activity: (Int, LogIndex) -> RoomActivity
    ) -> SyncPlan.Section? {
        let isChanged = accountSince.map { roomMembership.index > $0 } ?? true
        let enteredBefore = since.map { $0.knows(roomMembership) } ?? false
        switch membership {
        case .join:
            guard enteredBefore, let since = since?[roomMembership.partition] else {
                return .join(since: nil, until: applied)
            }
            guard since <= applied else { return nil }
            let known = since == applied ? RoomActivity.quiet : activity(number, since)
            if case .quiet = known, !fullState { return nil }
            return .join(since: since, until: applied)
        case .leave, .ban:
            if accountSince == nil {
                guard leftRooms.contains(roomMembership) else { return nil }
                return .leave(since: nil, last: roomMembership.position)
            }
            guard isChanged else { return nil }
            return .leave(since: leftSince(roomMembership), last: roomMembership.position)
        case .invite: return isChanged || fullState ? .invite : nil
        case .knock: return isChanged || fullState ? .knock : nil
        }
    }

    /// Returns the index after which a room that the user has left is sent, or nil to send all of
    /// it.
    ///
    /// A user who had already left and has no other room in the partition has no position there.
    /// Only the last event is then new.
    private func leftSince(_ roomMembership: RoomMembership) -> LogIndex? {
        guard let since, roomMembership.entered <= since.roomsUntil(roomMembership.partition) else {
            return nil
        }
        if let known = since[roomMembership.partition] { return known }
        return roomMembership.previous == .join
            ? nil : StreamPosition(roomMembership.position).index.previous
    }
}

extension StreamToken {
    /// Returns the next positions from a node that knows the account only up to `known`. Where a
    /// position advances, the rooms that the user has joined since then miss the new events, so
    /// they are later sent in full.
    fileprivate func positions(
        advancedTo planned: [Position],
        knowingRoomsUntil known: LogIndex
    ) -> [Position] {
        positions.map { old in
            guard let new = planned.first(where: { $0.partition == old.partition }),
                new.roomsUntil == nil, new.index > old.index || old.roomsUntil ?? known < known
            else { return old }
            return Position(new.partition, new.index, roomsUntil: known)
        }
    }

    /// Returns whether the client has received its user's join to the room.
    package func knows(_ room: RoomMembership) -> Bool {
        self[room.partition] != nil && room.entered <= roomsUntil(room.partition)
    }
}

extension RoomMembership {
    /// Returns whether the client last received the room before this membership's event. The client
    /// must then be sent the departure, even if another device has since forgotten the room.
    private func isUnseen(by token: StreamToken?) -> Bool {
        guard let token, token.knows(self), let known = token[partition] else { return false }
        return index > token.account && StreamPosition(position).index > known
    }

    /// Returns whether the user is joined and the client has already received the join.
    fileprivate func isKnown(entered sentUntil: LogIndex, until: LogIndex) -> Bool {
        index <= until && entered <= sentUntil && membership == .join && !isForgotten
    }

    /// Returns the user's membership for a response that covers the account's log up to `until`, or
    /// nil if the room is not part of that response.
    ///
    /// If the latest change must wait, a user who was previously joined still counts as joined,
    /// provided that the token has a position for the room. This excludes forgotten rooms, which
    /// the user had already left.
    package func membership(since token: StreamToken?, until: LogIndex) -> Membership? {
        if index <= until { return isForgotten && !isUnseen(by: token) ? nil : membership }
        guard let token, previous == .join, !isForgotten, entered <= token.account,
            token[partition] != nil
        else { return nil }
        return .join
    }
}
