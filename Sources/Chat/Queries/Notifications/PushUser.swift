import ChangeFeeds
package import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync

/// A user whom events may notify, with the user's notification preferences.
package struct PushUser: Sendable {
    package let userID: UserID
    let preferences: AccountCache.NotificationPreferences

    /// Whether the user has only the server's push rules, which are cheap to evaluate.
    var hasDefaultRules: Bool { preferences.areDefaults }

    /// Returns whether evaluating the user's rules takes at most about 0.1 ms.
    fileprivate func hasCheapRules(for event: PushEvent) -> Bool {
        hasDefaultRules || preferences.rules.work(for: event) <= 32 << 10
    }
}

/// A notification of one user about one event. It may be queued for days, so it contains no
/// decrypted event content.
package struct PushNotification: Sendable {
    package let userID: UserID
    package let roomID: RoomID
    /// The room's partition.
    package let partition: PartitionID
    package let position: StreamPosition
    package let eventID: EventID
    package let type: ByteString
    package let sender: UserID
    package let receivedAt: WallTime
    package let tweaks: [JSONValue.Member]
    package let highlights: Bool
    /// False if the event is pushed only so that the app can decrypt it and look for a mention.
    package let countsAsUnread: Bool
    /// Whether the event invites the user.
    package let isInvitation: Bool
    let thread: EventID?
    /// Whether `ReadView.isUnread` is known to return true, so that the call can be skipped.
    package var isKnownUnread = false

    init(_ event: RenderedEvent, _ outcome: PushOutcome, to userID: UserID, in rows: RoomRows) {
        self.userID = userID
        roomID = rows.roomID
        partition = rows.reader.partition
        position = StreamPosition(event.position)
        eventID = event.eventID
        type = event.type
        sender = event.sender
        receivedAt = event.receivedAt
        tweaks = outcome.tweaks
        highlights = outcome.highlights
        countsAsUnread = outcome.notifies
        isInvitation = event.type == "m.room.member" && event.stateKey == ByteString(userID)
        thread = event.threadRoot
    }
}

/// The result of evaluating one event for several users.
package struct PushEvaluation: Sendable {
    /// The event's sender, who is considered to have read all earlier events.
    package let sender: UserID
    package var notifications: [PushNotification] = []
    /// The users whose rules were not evaluated, because they are too expensive for this event.
    package var deferred: [UserID] = []
    /// Whether the event can change an unread count without causing a notification.
    package let affectsCounts: Bool
    /// Whether the room has had no member event since before the event. The membership that the
    /// caller has last read from the room then also held at the event.
    package var hasStableMembers = false
}

/// The state of an account and a session that permitted a push. It is valid until the change feed
/// reports a lock, a revocation, a changed pusher or a replaced partition.
package struct PushPermission: Sendable {
    fileprivate let session: TokenOwner?
    fileprivate let expiresAt: WallTime
    /// The index of the key partition. The feed does not report a compromise of the server keys.
    fileprivate let keysIndex: LogIndex
}

/// The event content and display names that a push notification can include.
package struct PushDetails: Sendable {
    package let senderName: String?
    package let roomName: String?
    package let roomAlias: String?
    /// A JSON object, or no bytes if the event cannot be read.
    package let content: [UInt8]
}

extension ReadView {
    /// Returns nil if the account does not exist or is deactivated.
    package func pushUser(_ userID: UserID) throws -> PushUser? {
        guard let account = try home(of: userID).account(userID), !account.isDeactivated else {
            return nil
        }
        return PushUser(userID: userID, preferences: try preferences(of: userID))
    }

    /// Returns the rooms whose events may notify a user.
    package func pushRooms(of userID: UserID) throws -> [RoomID] { try rooms(of: userID) }

    /// Returns whether a user is joined, according to the room's own state.
    package func isMember(_ userID: UserID, of roomID: RoomID) throws -> Bool {
        guard let rows = try rows(of: roomID) else { return false }
        let own = try rows.reader.state("m.room.member", ByteString(userID), in: rows.room)
        return own.map { Membership(ofContent: $0.event.clear[...]) == .join } ?? false
    }

    /// Returns the current sender name, room name and content of a notification's event.
    package func details(of notification: PushNotification) -> PushDetails {
        let room = try? rows(of: notification.roomID)
        let result = try? room?.event(at: notification.position)
        return PushDetails(
            senderName: try? room?.text(.displayName, ByteString(notification.sender)),
            roomName: try? room?.text(.name),
            roomAlias: try? room?.text(.alias),
            content: result.map { Array($0.content) } ?? []
        )
    }

    /// Evaluates the push rules of several users for one event.
    ///
    /// - Parameter readers: The users who are in the room or whom the event invites.
    /// - Parameter defersExpensiveRules: Whether to skip the users whose rules take long.
    package func evaluate(
        _ position: StreamPosition,
        in roomID: RoomID,
        for readers: [PushUser],
        defersExpensiveRules: Bool = false
    ) throws -> PushEvaluation? {
        guard let rows = try rows(of: roomID), let event = try rows.event(at: position) else {
            return nil
        }
        return try evaluate(event, in: rows, for: readers, defersExpensiveRules)
    }

    func notification(
        of event: RenderedEvent,
        in rows: RoomRows,
        to reader: PushUser
    ) throws -> PushNotification? {
        try evaluate(event, in: rows, for: [reader], false).notifications.first
    }

    private func evaluate(
        _ event: RenderedEvent,
        in rows: RoomRows,
        for readers: [PushUser],
        _ defersExpensiveRules: Bool
    ) throws -> PushEvaluation {
        var result = PushEvaluation(
            sender: event.sender,
            // Power levels apply to earlier mentions, and the state events of ignored users count.
            affectsCounts: event.isState && event.type != "m.room.member"
        )
        let readers = readers.filter {
            event.sender != $0.userID && !$0.preferences.ignored.contains(event.sender)
        }
        guard event.redactedBy == nil, !readers.isEmpty, let head = try rows.reader.head(rows.room),
            let parsed = service.caches.unread.events.parsed(event, in: rows)
        else { return result }
        let room = try service.caches.unread.room(rows, head).push
        for reader in readers {
            guard !defersExpensiveRules || reader.hasCheapRules(for: parsed) else {
                result.deferred.append(reader.userID)
                continue
            }
            let outcome = try RoomRecipient(reader.userID, reader.preferences.rules, in: rows)
                .evaluate(parsed, at: event.position, in: room)
            guard outcome.pushes else { continue }
            result.notifications.append(
                PushNotification(event, outcome, to: reader.userID, in: rows)
            )
        }
        if !result.notifications.isEmpty,
            let changes = service.feed.changeIndexes(
                of: rows.roomID,
                in: rows.reader.partition,
                asOf: head.lastPosition.index
            )
        {
            result.hasStableMembers = changes.lastRecipients < StreamPosition(event.position).index
        }
        return result
    }

    /// Returns the unread notifications that have not yet been sent to one of the user's pushers,
    /// ordered by position within each partition.
    ///
    /// - Parameter pushed: The last position in each partition that was sent to the pusher.
    /// - Parameter time: Events before this time are omitted.
    package func missedNotifications(
        to reader: PushUser,
        after pushed: [PartitionID: StreamPosition],
        since time: WallTime
    ) throws -> [PushNotification] {
        var found: [PushNotification] = []
        let memberships = try home(of: reader.userID).memberships(reader.userID)
        for (roomID, row) in memberships where row.membership == Membership.join.name {
            var floor = pushed[row.roomPartition]?.next ?? .zero
            guard try hasEvents(in: roomID, row.roomPartition, from: floor),
                let counts = try unread(of: reader, in: roomID),
                let rows = try rows(of: roomID),
                // An encrypted event is pushed even if it does not count.
                try counts.total.notifications > 0
                    || rows.reader.state("m.room.encryption", in: rows.room) != nil
            else { continue }
            let read = try service.caches.unread.readPositions(of: reader.userID, in: rows)
            floor = max(floor, StreamPosition(read.floor).next)
            var left = min(settings.pageRowsMax, 1_000)
            try rows.timeline(from: floor, to: end(of: rows), reverse: true) { scanned in
                left -= 1
                guard left > 0, scanned.header?.timelineTime ?? time >= time else { return false }
                if let notification = try notification(of: scanned.render(), in: rows, to: reader),
                    notification.receivedAt >= time, try isUnread(notification, by: reader)
                {
                    found.append(notification)
                }
                return true
            }
        }
        for (roomID, row) in memberships where row.membership == Membership.invite.name {
            let floor = pushed[row.roomPartition] ?? .zero
            guard row.position > floor else { continue }
            let result = try evaluate(row.position, in: roomID, for: [reader])
            found += result?.notifications.filter { $0.receivedAt >= time } ?? []
        }
        return found.sorted { ($0.partition, $0.position) < ($1.partition, $1.position) }
    }

    /// Returns whether a room has events at or after `start`.
    private func hasEvents(
        in roomID: RoomID,
        _ partition: PartitionID,
        from start: StreamPosition
    ) throws -> Bool {
        let changes = service.feed.changeIndexes(
            of: roomID,
            in: partition,
            asOf: applied(partition)
        )
        if let changes, StreamPosition.after(changes.lastEvent) <= start { return false }
        guard let rows = try rows(of: roomID), let head = try rows.reader.head(rows.room) else {
            return false
        }
        return head.lastPosition >= start
    }

    /// Returns whether a notification is still unread. The user may have read it on another device.
    package func isUnread(_ notification: PushNotification, by reader: PushUser) throws -> Bool {
        if notification.isInvitation {
            if reader.preferences.hidesInvitation(from: notification.sender) { return false }
            guard let membershipRow = try membershipRow(notification) else { return true }
            return membershipRow.position == notification.position
                && membershipRow.membership == Membership.invite.name
        }
        guard !reader.preferences.ignored.contains(notification.sender),
            // Counting also checks the membership and finds the events that the user has sent.
            try unread(of: reader, in: notification.roomID) != nil,
            let rows = try rows(of: notification.roomID),
            let event = try rows.event(at: notification.position), event.redactedBy == nil
        else { return false }
        return try !service.caches.unread.readPositions(of: reader.userID, in: rows).hasRead(
            notification.position.raw,
            thread: notification.thread
        )
    }

    /// Returns the account's membership row for the room, or nil if the invitation has not reached
    /// the account's partition yet.
    private func membershipRow(_ invitation: PushNotification) throws -> MembershipRow? {
        let row = try home(of: invitation.userID).membership(
            invitation.userID,
            invitation.roomID
        )
        return row.flatMap { $0.position < invitation.position ? nil : $0 }
    }

    /// Returns how far `reader` has read a room. Sending an event counts as reading up to it.
    func readPositions(of reader: PushUser, in rows: RoomRows) throws -> ReadPositions {
        // Counting also finds the events that the user has sent.
        _ = try unread(of: reader, in: rows.roomID)
        return try service.caches.unread.readPositions(of: reader.userID, in: rows)
    }

    /// Returns the number of a user's unread notifications in a room, or nil unless the user is
    /// joined.
    package func unreadCount(of reader: PushUser, in roomID: RoomID) throws -> Int? {
        try unread(of: reader, in: roomID)?.total.notifications
    }

    /// Returns the number of the user's pending invitations, excluding those from ignored users.
    ///
    /// - Parameter notification: The notification that is being sent. An invitation counts even if
    ///   it has not reached the account's partition yet.
    package func invitationCount(
        of reader: PushUser,
        with notification: PushNotification?
    ) throws -> Int {
        let known = try home(of: reader.userID).memberships(reader.userID).count {
            $0.row.membership == Membership.invite.name
                && !reader.preferences.hidesInvitation(from: $0.row.sender)
        }
        guard let notification, notification.isInvitation, try membershipRow(notification) == nil
        else { return known }
        return known + 1
    }

    /// Returns nil unless `reader` is joined.
    private func unread(of reader: PushUser, in roomID: RoomID) throws -> UnreadCounts? {
        let (unread, partition) = (service.caches.unread, service.map.partition(of: roomID))
        if !store.withheld.contains(partition),
            let changes = service.feed.changeIndexes(
                of: roomID,
                in: partition,
                asOf: applied(partition)
            ),
            let counts = unread.cachedCounts(
                for: reader.userID,
                reader.preferences,
                in: roomID,
                lastChange: max(changes.lastEvent, changes.lastReceipt)
            )
        {
            return counts
        }
        guard let rows = try rows(of: roomID), let head = try rows.reader.head(rows.room),
            let own = try rows.reader.state(
                "m.room.member",
                ByteString(reader.userID),
                in: rows.room
            ),
            Membership(ofContent: own.event.clear[...]) == .join
        else { return nil }
        return try unread.count(
            for: reader.userID,
            reader.preferences,
            in: rows,
            try unread.room(rows, head),
            lastReceipt: head.lastReceipt,
            member: own.position.raw,
            end: end(of: rows),
            pool: unreadPool
        )
    }

    // MARK: Pushers

    /// A stored pusher, with the JSON object that the client used to set it.
    package struct Pusher: Sendable {
        package let id: PusherID
        package let deviceID: DeviceID
        package let setAt: WallTime
        package let content: [UInt8]
    }

    package func pushers(of userID: UserID) throws(MatrixError) -> [Pusher] {
        try mappingErrors {
            try home(of: userID).pushers(of: userID).compactMap { id, row -> Pusher? in
                guard try !predatesCompromise(row.sealed) else { return nil }
                return try decryptor.decrypt(row.sealed, for: .pusher(userID, id)).map {
                    Pusher(id: id, deviceID: row.deviceID, setAt: row.setAt, content: $0)
                }
            }
        }
    }

    /// Returns whether an item was stored by a session that a compromise of the server keys ended.
    func predatesCompromise(_ item: [UInt8]) throws -> Bool {
        try reader(.keys).serverKeyGenerations().isCompromised(item: item)
    }

    /// Returns nil if a pusher must not receive requests now: its account is locked, its session is
    /// inactive, or a removal, a logout or a compromise of the server keys has ended it.
    ///
    /// - Parameter known: An earlier result that is still valid, which usually saves all reads.
    package func permission(
        toPush id: PusherID,
        of userID: UserID,
        reusing known: PushPermission?,
        isInactive: (TokenOwner) -> Bool
    ) throws -> PushPermission? {
        let keysIndex = applied(.keys)
        // The feed does not report the use of a session, so an inactive one is read again.
        if let known, known.keysIndex == keysIndex, now() < known.expiresAt,
            known.session.map(isInactive) != true
        {
            return known
        }
        let rows = home(of: userID)
        guard let account = try rows.account(userID),
            AccountView(userID, account, self).locks.isEmpty,
            let pusher = try rows[rows.keys.pusher(userID, id)],
            let device = try rows.device(userID, pusher.deviceID)
        else { return nil }
        let session = try owner(of: device.tokenMAC, in: rows.partition)
        guard session.map(isInactive) != true, try !predatesCompromise(pusher.sealed) else {
            return nil
        }
        return PushPermission(session: session, expiresAt: account.expiresAt, keysIndex: keysIndex)
    }

    /// Returns all users who have a pusher with this ID.
    package func owners(of pusher: PusherID) throws(MatrixError) -> [UserID] {
        try mappingErrors { try served.flatMap { try reader($0).owners(of: pusher) } }
    }

    /// Returns the users in a partition who have pushers.
    package func usersWithPushers(in partition: PartitionID) throws -> [UserID] {
        try reader(partition).usersWithPushers()
    }

    package func pushed(
        to pusher: PusherID,
        of userID: UserID
    ) throws -> [PartitionID: StreamPosition] {
        try home(of: userID).pushed(to: pusher, of: userID)
    }
}
