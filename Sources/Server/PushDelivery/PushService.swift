package import ChangeFeeds
import Dispatch
package import Egress
package import Homeserver
import Keyspace
import MatrixModel
package import Primitives
package import Queries
import Synchronization
import Platform

/// The service that sends notifications to users' push gateways (Matrix Push Gateway API).
///
/// The leader of an account's partition handles that account. It receives the events of each
/// partition in order, evaluates the push rules, and sends the notifications that are still unread.
/// Each delivery is committed before the next is sent, so a later leader resumes after it.
///
/// The class is `@unchecked Sendable` because its mutable state is confined to `queue`.
package final class PushService: @unchecked Sendable {
    /// The configuration of push delivery.
    package struct Settings: Sendable {
        /// Whether notifications include the content and sender, unless the app requests IDs only.
        package var includesContent = false
        /// The delay before a new leader starts to push. By then, the previous leader's in-flight
        /// requests have completed and been committed.
        package var takeoverMilliseconds: UInt64 = 12_000
        package var ageMaxMilliseconds: UInt64 = 24 * 3_600 * 1_000
        package init() {}
    }

    /// Submits a command to a partition. Returns false if the outcome is unknown.
    package typealias Perform = @Sendable (Command.Action, PartitionID) async -> Bool

    private struct Session {
        let partition: PartitionID
        var reader: PushUser
        var rooms: Set<RoomID> = []
        /// The unread count of each room that has been counted.
        var counts: [RoomID: Int] = [:]
        var pushers: [PusherID: Pusher] = [:]
    }

    private let settings: Settings
    private let readService: ReadService
    private let client: EgressClient
    private let perform: Perform
    private let leads: @Sendable () -> Set<PartitionID>
    private let isSingleNode: @Sendable () -> Bool
    private let queue = DispatchQueue(label: "wbl-push")
    /// Whether any account that this node handles has pushers. Otherwise, room changes are ignored.
    private let isNeeded = Atomic<Bool>(false)
    private let sent = Atomic<Int>(0)
    private let failed = Atomic<Int>(0)

    /// The account partitions that this node leads, each with the time at which pushing starts.
    private var led: [PartitionID: MonotonicTime] = [:]
    private var active: Set<PartitionID> = []
    private var sessions: [UserID: Session] = [:]
    /// The users with pushers who are in each room.
    private var members: [RoomID: Set<UserID>] = [:]
    /// The users who have just been invited to each room.
    private var invited: [RoomID: Set<UserID>] = [:]
    /// The users who are temporarily throttled, each with whether they must be reloaded afterwards.
    private var throttled: [UserID: Bool] = [:]
    private var isStopped = false
    private var serials: UInt64 = 0

    /// - Parameter leads: Returns the partitions that this node leads.
    /// - Parameter isSingleNode: Returns whether no other node can ever push.
    package init(
        _ settings: Settings,
        readService: ReadService,
        feed: ChangeFeed,
        client: EgressClient,
        leads: @escaping @Sendable () -> Set<PartitionID>,
        isSingleNode: @escaping @Sendable () -> Bool,
        perform: @escaping Perform
    ) {
        self.settings = settings
        self.readService = readService
        self.client = client
        self.leads = leads
        self.isSingleNode = isSingleNode
        self.perform = perform
        feed.observeAll { [weak self] changes in self?.receive(changes) }
        queue.async { [self] in checkLeadership() }
    }

    package func stop() {
        queue.sync { isStopped = true }
        client.stop()
    }

    /// The number of requests to push gateways.
    package var requests: Int { sent.load(ordering: .relaxed) }
    /// The number of those requests that failed.
    package var failures: Int { failed.load(ordering: .relaxed) }

    // MARK: Sessions

    private func checkLeadership() {
        guard !isStopped else { return }
        let now = MonotonicTime.now
        let leads = leads()
        for partition in led.keys where !leads.contains(partition) {
            led[partition] = nil
            active.remove(partition)
            for (user, session) in sessions where session.partition == partition { end(user) }
            isNeeded.store(!sessions.isEmpty, ordering: .releasing)
        }
        for partition in leads where led[partition] == nil {
            led[partition] = now.adding(
                milliseconds: isSingleNode() ? 0 : settings.takeoverMilliseconds
            )
        }
        for (partition, time) in led where time <= now && !active.contains(partition) {
            // If the partition cannot be read, the next check retries.
            guard let users = try? readService.localView().usersWithPushers(in: partition) else {
                continue
            }
            active.insert(partition)
            for user in users { load(user) }
        }
        queue.asyncAfter(deadline: .now() + 1) { [self] in checkLeadership() }
    }

    private func end(_ user: UserID) {
        guard let session = sessions.removeValue(forKey: user) else { return }
        for room in session.rooms {
            members[room]?.remove(user)
            if members[room]?.isEmpty == true { members[room] = nil }
        }
    }

    /// Throttles a user for ten times as long as the work just done for them took. All users share
    /// one queue, and a user can make that work arbitrarily expensive with many rooms, many unread
    /// events or frequent rule changes.
    ///
    /// - Parameter begun: The value of `threadNanoseconds` before the work.
    private func charge(_ user: UserID, since begun: UInt64) {
        let milliseconds = Int((threadNanoseconds() - begun) / 1_000_000)
        guard milliseconds >= 2, throttled[user] == nil else { return }
        throttled[user] = false
        queue.asyncAfter(deadline: .now() + .milliseconds(10 * milliseconds)) { [self] in
            let needsLoad = throttled.removeValue(forKey: user) ?? false
            guard !isStopped else { return }
            if needsLoad { return load(user) }
            // The order is random, because the first pusher may trigger throttling again.
            for id in pushers(of: user).shuffled() { pump(user, id) }
        }
    }

    /// Loads a user's pushers and queues the notifications that they have not received.
    private func load(_ user: UserID) {
        guard throttled[user] == nil else {
            throttled[user] = true
            return
        }
        let begun = threadNanoseconds()
        // Changes are enabled before the rows are read, so that no event is missed in between.
        isNeeded.store(true, ordering: .sequentiallyConsistent)
        defer { isNeeded.store(!sessions.isEmpty, ordering: .releasing) }
        let view = readService.localView()
        let partition = readService.map.partition(of: user)
        guard active.contains(partition) else { return }
        let before = sessions[user]
        end(user)
        guard let reader = try? view.pushUser(user), let found = try? view.pushers(of: user),
            !found.isEmpty, let rooms = try? view.pushRooms(of: user)
        else { return }
        var session = Session(partition: partition, reader: reader, rooms: Set(rooms))
        session.counts = before?.counts ?? [:]
        let oldest = WallTime.now.subtracting(milliseconds: settings.ageMaxMilliseconds)
        for pusher in found {
            guard let content = try? JSONValue(parsing: pusher.content, limits: .stored),
                let configuration = PusherConfiguration(content)
            else { continue }
            if let known = before?.pushers[pusher.id], known.setAt == pusher.setAt {
                session.pushers[pusher.id] = known
                continue
            }
            let pushed = (try? view.pushed(to: pusher.id, of: user)) ?? [:]
            serials += 1
            var made = Pusher(
                pusher.id,
                serial: serials,
                configuration,
                setAt: pusher.setAt,
                pushed: pushed
            )
            let since = max(pusher.setAt, oldest)
            let missed = try? view.missedNotifications(to: reader, after: pushed, since: since)
            for notification in missed ?? [] { made.queue(notification) }
            session.pushers[pusher.id] = made
        }
        sessions[user] = session
        for room in rooms { members[room, default: []].insert(user) }
        charge(user, since: begun)
        for id in session.pushers.keys { pump(user, id) }
    }

    // MARK: Changes

    /// Receives each applied batch of changes. The calling thread must not be blocked.
    private func receive(_ changes: [Change]) {
        let isNeeded = isNeeded.load(ordering: .acquiring)
        let relevant = changes.filter { change in
            switch change {
            case .user(_, .pushers): true
            case .user(_, .pushSettings), .room, .receipts, .membership, .tokensRevoked,
                .deactivated,
                .locked:
                isNeeded
            default: false
            }
        }
        guard !relevant.isEmpty else { return }
        queue.async { [self] in
            for change in relevant where !isStopped { handle(change) }
        }
    }

    private func handle(_ change: Change) {
        switch change {
        case .user(let user, .pushers): load(user)
        case .tokensRevoked(let user, _), .deactivated(let user):
            if sessions[user] != nil { load(user) }
        // This change also reports an unlock, after which the queued notifications are sent.
        case .locked(let user): for id in pushers(of: user) { pump(user, id) }
        case .user(let user, .pushSettings):
            // The preferences are updated even while the user is throttled, because they apply to
            // all later events.
            guard sessions[user] != nil, let reader = try? readService.localView().pushUser(user)
            else {
                return
            }
            sessions[user]?.reader = reader
            sessions[user]?.counts = [:]
        case .membership(let user, let room, let membership):
            guard sessions[user] != nil else { return }
            if membership == "invite" { invited[room, default: []].insert(user) }
            // The room's and the account's partitions report the change independently, so the
            // room's state is checked.
            let isIn = (try? readService.localView().isMember(user, of: room)) ?? false
            sessions[user]?.counts[room] = nil
            if isIn {
                sessions[user]?.rooms.insert(room)
                members[room, default: []].insert(user)
            } else {
                sessions[user]?.rooms.remove(room)
                members[room]?.remove(user)
            }
        case .room(let room, let position): handleEvent(in: room, at: position)
        case .receipts(let room, let index):
            guard let members = members[room], !members.isEmpty,
                let readers = try? readService.localView().readers(of: room, since: index)
            else { return }
            for user in readers where members.contains(user) { read(room, by: user) }
        default: break
        }
    }

    private func handleEvent(in room: RoomID, at position: StreamPosition) {
        let invitees = invited.removeValue(forKey: room) ?? []
        let present = members[room] ?? []
        let readers = present.union(invitees).compactMap { sessions[$0]?.reader }
        guard !readers.isEmpty else { return }
        // An unreadable event causes no notifications.
        guard let event = try? readService.localView().notices(of: position, in: room, to: readers)
        else {
            return
        }
        for user in present { sessions[user]?.counts[room] = nil }
        if present.contains(event.sender) { read(room, by: event.sender) }
        for notification in event.notices
        where notification.isInvitation || present.contains(notification.userID) {
            let user = notification.userID
            for id in pushers(of: user) {
                sessions[user]?.pushers[id]?.queue(notification)
                pump(user, id)
            }
        }
    }

    private func pushers(of user: UserID) -> [PusherID] {
        sessions[user].map { Array($0.pushers.keys) } ?? []
    }

    /// Handles a user reading a room, after which the badge on their other devices may be too high.
    private func read(_ room: RoomID, by user: UserID) {
        sessions[user]?.counts[room] = nil
        for id in pushers(of: user) {
            sessions[user]?.pushers[id]?.badgeMayBeStale = true
            pump(user, id)
        }
    }

    /// Returns the badge count: the number of rooms with unread notifications, plus invitations.
    private func badge(
        of user: UserID,
        with notification: PushNotification?,
        _ view: ReadView
    ) -> Int {
        guard let session = sessions[user] else { return 0 }
        var counts = session.counts
        for room in session.rooms where counts[room] == nil {
            counts[room] = (try? view.unreadCount(of: session.reader, in: room)) ?? 0
        }
        sessions[user]?.counts = counts
        let unread = session.rooms.count { counts[$0] ?? 0 > 0 }
        return unread + ((try? view.invitationCount(of: session.reader, with: notification)) ?? 0)
    }

    // MARK: Delivery

    private func pump(_ user: UserID, _ id: PusherID) {
        guard !isStopped, throttled[user] == nil, let reader = sessions[user]?.reader,
            var pusher = sessions[user]?.pushers[id], !pusher.isBusy
        else { return }
        let begun = threadNanoseconds()
        defer { charge(user, since: begun) }
        let view = readService.localView()
        guard (try? view.isLocked(user)) != true else { return }
        let oldest = WallTime.now.subtracting(milliseconds: settings.ageMaxMilliseconds)
        // If the read state is unavailable, the notification is sent, because an unnecessary one is
        // better than a lost one.
        let notification = pusher.next(since: oldest) {
            (try? view.isUnread($0, by: reader)) ?? true
        }
        defer { sessions[user]?.pushers[id] = pusher }
        guard notification != nil || pusher.badgeMayBeStale else { return }
        let badge = badge(of: user, with: notification, view)
        pusher.badgeMayBeStale = false
        guard notification != nil || pusher.badge != badge else { return }
        pusher.isBusy = true
        let body = pusher.configuration.notification(
            notification,
            badge: badge,
            setAt: pusher.setAt,
            details: settings.includesContent ? notification.map { view.details(of: $0) } : nil
        )
        let (configuration, serial) = (pusher.configuration, pusher.serial)
        sent.add(1, ordering: .relaxed)
        client.post(body, to: configuration.url) { [self] result in
            queue.async { [self] in
                handleResponse(result, notification, badge, configuration, of: user, id, serial)
            }
        }
    }

    private func handleResponse(
        _ result: Result<EgressResponse, EgressFailure>,
        _ notification: PushNotification?,
        _ badge: Int,
        _ configuration: PusherConfiguration,
        of user: UserID,
        _ id: PusherID,
        _ serial: UInt64
    ) {
        let partition = readService.map.partition(of: user)
        guard case .success(let response) = result, response.status == 200 else {
            failed.add(1, ordering: .relaxed)
            guard sessions[user]?.pushers[id]?.serial == serial else { return }
            let delay = sessions[user]?.pushers[id]?.failed() ?? 0
            if notification == nil { sessions[user]?.pushers[id]?.badgeMayBeStale = true }
            queue.asyncAfter(deadline: .now() + .milliseconds(delay)) { [self] in
                release(user, id, serial)
            }
            return
        }
        let body = try? JSONValue(parsing: response.body, limits: JSONLimits())
        let rejected = body?["rejected"]?.elements ?? []
        if rejected.contains(.string(configuration.pushKey)) {
            let removal = SetPusher(
                userID: user,
                deviceID: DeviceID(trusted: ""),
                id: id,
                content: []
            )
            Task { [self] in
                let isGone = await perform(.setPusher(removal), partition)
                if !isGone { queue.async { [self] in release(user, id, serial) } }
            }
            return
        }
        if sessions[user]?.pushers[id]?.serial == serial {
            sessions[user]?.pushers[id]?.delivered(notification, badge: badge)
        }
        guard let notification else { return release(user, id, serial) }
        // The delivery is recorded even if another node is now the leader, because that node waits
        // for it.
        let pushed = EventsPushed(
            userID: user,
            id: id,
            partition: notification.partition.raw,
            position: notification.position.raw
        )
        Task { [self] in
            _ = await perform(.recordPushProgress(RecordPushProgress(pushed)), partition)
            queue.async { [self] in release(user, id, serial) }
        }
    }

    private func release(_ user: UserID, _ id: PusherID, _ serial: UInt64) {
        guard sessions[user]?.pushers[id]?.serial == serial else { return }
        sessions[user]?.pushers[id]?.isBusy = false
        pump(user, id)
    }
}
