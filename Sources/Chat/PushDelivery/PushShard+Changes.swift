import ChangeFeeds
import Homeserver
import MatrixModel
import Platform
import Primitives
import Projections
import Queries
import Synchronization

/// Turns the changes of the feed into queued notifications, and invalidates the cached state.
extension PushShard {
    /// The changes that have been published and not yet handled.
    struct Inbox {
        /// Each change has the positions that had been published if it sets a pusher.
        fileprivate var changes: [(change: Change, positions: [PartitionID: StreamPosition])] = []
        /// Whether one of the changes may forbid a request that the cached state permits.
        fileprivate(set) var mayRevoke = false
    }

    /// The maximum length of a user's backlog. The oldest events are dropped.
    private static let backlogMax = 1_000

    /// Receives each applied batch of changes. The calling thread must not be blocked.
    func receive(_ changes: [Change], from feed: ChangeFeed) {
        let isNeeded = isNeeded.load(ordering: .acquiring)
        let relevant = changes.filter { change in
            switch change {
            case .user(let user, .pushers): owns(user)
            case .user(let user, .pushSettings), .membership(let user, _, _),
                .tokensRevoked(let user, _), .deactivated(let user), .locked(let user):
                isNeeded && owns(user)
            case .receipts(_, _, let readers): isNeeded && readers.contains(where: owns)
            case .room, .redaction, .keysDestroyed, .partitionReplaced: isNeeded
            default: false
            }
        }
        guard !relevant.isEmpty else { return }
        // The client has no response yet, so every event that it causes afterwards is later.
        let setsPusher = relevant.contains {
            if case .user(_, .pushers) = $0 { true } else { false }
        }
        let positions = setsPusher ? feed.publishedPositions : [:]
        let wasEmpty = inbox.withLock { inbox in
            let wasEmpty = inbox.changes.isEmpty
            for change in relevant {
                inbox.changes.append((change, positions))
                switch change {
                case .room, .receipts: break
                default: inbox.mayRevoke = true
                }
            }
            return wasEmpty
        }
        if wasEmpty { schedule { [self] in handleInbox() } }
    }

    private func handleInbox() {
        let changes = inbox.withLock { inbox in
            defer { inbox = Inbox() }
            return inbox.changes
        }
        for (change, positions) in changes { handle(change, at: positions) }
    }

    private func handle(_ change: Change, at positions: [PartitionID: StreamPosition]) {
        switch change {
        case .user(let user, .pushers): load(user, newPushersAfter: positions)
        case .tokensRevoked(let user, _), .deactivated(let user):
            if sessions[user] != nil { load(user) }
        // This change also reports an unlock, after which the queued notifications are sent.
        case .locked(let user):
            for id in pushers(of: user) { sessions[user]?.pushers[id]?.permission = nil }
            due.insert(user)
        case .user(let user, .pushSettings):
            guard sessions[user] != nil else { return }
            for id in pushers(of: user) where sessions[user]?.pushers[id]?.queued.isEmpty == false {
                sessions[user]?.pushers[id]?.badgeMayBeStale = true
                sessions[user]?.pushers[id]?.badgeMayRise = true
            }
            load(user)
        case .membership(let user, let room, let membership):
            guard sessions[user] != nil else { return }
            if membership == "invite" { invited[room, default: []].insert(user) }
            sessions[user]?.invalidateNotifications(in: room)
            lowerBadge(of: user)
            // The room's and the account's partitions report the change independently, so the
            // room's state is checked.
            do {
                let isJoined = try readService.localView().isMember(user, of: room)
                sessions[user]?.badge.invalidateMembership(in: room, isJoined: isJoined)
                if isJoined {
                    sessions[user]?.rooms.insert(room)
                    members[room, default: []].insert(user)
                } else {
                    sessions[user]?.rooms.remove(room)
                    members[room]?.remove(user)
                }
            } catch {
                context.report(error)
                load(user)
            }
        case .redaction(let room, _):
            for user in members[room] ?? [] {
                sessions[user]?.badge.invalidate(room)
                sessions[user]?.invalidateNotifications(in: room)
                lowerBadge(of: user)
            }
        case .keysDestroyed:
            for (user, session) in sessions {
                // Erased events no longer count.
                sessions[user]?.badge = BadgeCounter()
                sessions[user]?.invalidateNotifications(in: nil)
                // Users without a known count are skipped, because each of their devices would
                // receive a request.
                if session.pushers.values.contains(where: { ($0.badge ?? 0) > 0 }) {
                    lowerBadge(of: user)
                }
            }
        case .partitionReplaced:
            for user in Array(sessions.keys) {
                sessions[user]?.hasMissedChanges = true
                lowerBadge(of: user)
                load(user)
            }
        case .room(let room, let position): handleEvent(in: room, at: position)
        case .receipts(let room, _, let readers):
            for user in readers where members[room]?.contains(user) == true { read(room, by: user) }
        default: break
        }
    }

    /// Evaluates cheap push rules for an event immediately. Expensive rules are evaluated from the
    /// user's backlog and count towards the user's throttling.
    private func handleEvent(in room: RoomID, at position: StreamPosition) {
        let present = members[room] ?? []
        var readers: [PushUser] = []
        var waiting: [UserID] = []
        for user in invited.removeValue(forKey: room).map({ present.union($0) }) ?? present {
            guard let session = sessions[user] else { continue }
            if session.backlog.isEmpty, throttled[user] != true {
                readers.append(session.reader)
            } else {
                waiting.append(user)
            }
        }
        guard !readers.isEmpty || !waiting.isEmpty else { return }
        let view = readService.localView()
        if let event = try? view.evaluate(
            position,
            in: room,
            for: readers,
            defersExpensiveRules: true
        ) {
            waiting = waiting.filter { $0 != event.sender } + event.deferred
            if event.affectsCounts {
                for user in present { sessions[user]?.badge.invalidate(room) }
            }
            if present.contains(event.sender) { read(room, by: event.sender) }
            for var notification in event.notifications {
                let isJoined = present.contains(notification.userID)
                // Every change that could make the event read is later in the feed.
                notification.isKnownUnread =
                    isJoined && event.hasStableMembers
                    && sessions[notification.userID]?.badge.hasConfirmedMembership(in: room) == true
                enqueue(notification, isJoined: isJoined)
            }
        } else {
            // After a read error, all users use their backlogs, which retry and report the error.
            waiting += readers.map(\.userID)
            for user in present { sessions[user]?.invalidateNotifications(in: room) }
        }
        for user in waiting {
            guard let count = sessions[user]?.backlog.count else { continue }
            let isJoined = present.contains(user)
            if isJoined { sessions[user]?.badge.invalidate(room) }
            if count >= Self.backlogMax { sessions[user]?.backlog.removeFirst() }
            sessions[user]?.backlog.append(
                BacklogEntry(room: room, position: position, isJoined: isJoined)
            )
            due.insert(user)
        }
    }

    /// Evaluates a user's push rules for the waiting events, until the user is throttled.
    func evaluateBacklog(of user: UserID) {
        while throttled[user] == nil, let reader = sessions[user]?.reader,
            let entry = sessions[user]?.backlog.first
        {
            let begun = threadNanoseconds()
            var found: [PushNotification] = []
            do {
                let view = readService.localView()
                found =
                    try view.evaluate(entry.position, in: entry.room, for: [reader])?.notifications
                    ?? []
            } catch {
                guard entry.failures >= Self.readRetriesMax else {
                    sessions[user]?.backlog[0].failures += 1
                    return throttle(user, milliseconds: Int(Self.readBackoff.first))
                }
                context.report(error)
            }
            sessions[user]?.backlog.removeFirst()
            charge(user, since: begun)
            for notification in found { enqueue(notification, isJoined: entry.isJoined) }
        }
    }

    private func enqueue(_ notification: PushNotification, isJoined: Bool) {
        guard isJoined || notification.isInvitation else { return }
        let user = notification.userID
        if isJoined, notification.countsAsUnread {
            if notification.isKnownUnread {
                sessions[user]?.badge.setUnread(notification.roomID)
            } else {
                sessions[user]?.badge.invalidate(notification.roomID)
            }
        }
        for id in pushers(of: user) { sessions[user]?.pushers[id]?.queue(notification) }
        due.insert(user)
    }

    /// Notes that a user may have fewer unread rooms or invitations than their devices show.
    private func lowerBadge(of user: UserID) {
        for id in pushers(of: user) where sessions[user]?.pushers[id]?.mayShowBadge == true {
            sessions[user]?.pushers[id]?.badgeMayBeStale = true
            due.insert(user)
        }
    }

    /// Handles a user reading a room, after which the badge on their other devices may be too high.
    private func read(_ room: RoomID, by user: UserID) {
        sessions[user]?.badge.invalidateIfUnread(room)
        sessions[user]?.invalidateNotifications(in: room)
        for id in pushers(of: user) { sessions[user]?.pushers[id]?.badgeMayBeStale = true }
        due.insert(user)
    }
}
