package import ChangeFeeds
import Dispatch
package import Egress
package import Homeserver
import Keyspace
import MatrixModel
package import Primitives
package import Reading
import Synchronization
import Platform

/// Tells the push gateways of users' apps what notifies them. Each account is seen to by the node that leads its
/// partition: it hears of every event here in the order of its partition, judges it, and sends what is left of it
/// when its turn comes. What a gateway took is recorded before the next event is sent, so whoever leads later
/// goes on behind it.
///
/// `@unchecked Sendable`: what changes belongs to the queue.
package final class PushService: @unchecked Sendable {
    package struct Settings: Sendable {
        /// Tell gateways what was said, and by whom, unless an app wants IDs only.
        package var tellsContent = false
        /// A node that comes to lead an account waits so long: what the one before has under way is answered and
        /// recorded by then.
        package var takeoverMilliseconds: UInt64 = 12_000
        package var ageMaxMilliseconds: UInt64 = 24 * 3_600 * 1_000
        package init() {}
    }

    /// Has a partition record something; false where nobody knows.
    package typealias Perform = @Sendable (Command.Action, PartitionID) async -> Bool

    private struct Session {
        let partition: PartitionID
        var reader: PushReader
        var rooms: Set<RoomID> = []
        /// Unread events by room, where they were counted.
        var counts: [RoomID: Int] = [:]
        var pushers: [PusherID: Pusher] = [:]
    }

    private let settings: Settings
    private let reading: ReadService
    private let client: EgressClient
    private let perform: Perform
    private let leads: @Sendable () -> Set<PartitionID>
    private let isAlone: @Sendable () -> Bool
    private let queue = DispatchQueue(label: "wbl-push")
    /// Somebody here has pushers: only then is anything looked at.
    private let isNeeded = Atomic<Bool>(false)
    private let sent = Atomic<Int>(0)
    private let failed = Atomic<Int>(0)

    /// Accounts' partitions that this node leads, each with when it begins to push for them.
    private var led: [PartitionID: MonotonicTime] = [:]
    private var active: Set<PartitionID> = []
    private var sessions: [UserID: Session] = [:]
    /// Who is to hear of a room's events.
    private var members: [RoomID: Set<UserID>] = [:]
    /// Who was just invited.
    private var invited: [RoomID: Set<UserID>] = [:]
    /// People for whom nothing is done for a while, each with whether they have to be loaded then.
    private var resting: [UserID: Bool] = [:]
    private var isStopped = false
    private var serials: UInt64 = 0

    /// - Parameters:
    ///   - leads: partitions that this node leads.
    ///   - isAlone: no other node ever pushes.
    package init(
        _ settings: Settings,
        reading: ReadService,
        feed: ChangeFeed,
        client: EgressClient,
        leads: @escaping @Sendable () -> Set<PartitionID>,
        isAlone: @escaping @Sendable () -> Bool,
        perform: @escaping Perform
    ) {
        self.settings = settings
        self.reading = reading
        self.client = client
        self.leads = leads
        self.isAlone = isAlone
        self.perform = perform
        feed.hearAll { [weak self] changes in self?.hear(changes) }
        queue.async { [self] in look() }
    }

    package func stop() {
        queue.sync { isStopped = true }
        client.stop()
    }

    /// Requests to push gateways.
    package var requests: Int { sent.load(ordering: .relaxed) }
    /// Those of them that were not answered as they should.
    package var failures: Int { failed.load(ordering: .relaxed) }

    // MARK: Whom to see to

    private func look() {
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
            led[partition] = now.adding(milliseconds: isAlone() ? 0 : settings.takeoverMilliseconds)
        }
        for (partition, time) in led where time <= now && !active.contains(partition) {
            // Where it cannot be read, it is tried again.
            guard let users = try? reading.ownView().usersWithPushers(in: partition) else {
                continue
            }
            active.insert(partition)
            for user in users { load(user) }
        }
        queue.asyncAfter(deadline: .now() + 1) { [self] in look() }
    }

    private func end(_ user: UserID) {
        guard let session = sessions.removeValue(forKey: user) else { return }
        for room in session.rooms {
            members[room]?.remove(user)
            if members[room]?.isEmpty == true { members[room] = nil }
        }
    }

    /// All wait in one queue, and what is read for somebody takes as long as they like: many rooms, much that is
    /// unread, other rules each time. After such work they rest ten times as long.
    /// - Parameter begun: `threadNanoseconds` before it.
    private func charge(_ user: UserID, since begun: UInt64) {
        let milliseconds = Int((threadNanoseconds() - begun) / 1_000_000)
        guard milliseconds >= 2, resting[user] == nil else { return }
        resting[user] = false
        queue.asyncAfter(deadline: .now() + .milliseconds(10 * milliseconds)) { [self] in
            let needsLoad = resting.removeValue(forKey: user) ?? false
            guard !isStopped else { return }
            if needsLoad { return load(user) }
            // The first may begin the next rest.
            for id in pushers(of: user).shuffled() { pump(user, id) }
        }
    }

    /// Reads a user's pushers, and what none of them was told yet.
    private func load(_ user: UserID) {
        guard resting[user] == nil else {
            resting[user] = true
            return
        }
        let begun = threadNanoseconds()
        // What happens from now on is heard, and after that it is looked at what had happened.
        isNeeded.store(true, ordering: .sequentiallyConsistent)
        defer { isNeeded.store(!sessions.isEmpty, ordering: .releasing) }
        let view = reading.ownView()
        let partition = reading.map.partition(of: user)
        guard active.contains(partition) else { return }
        let before = sessions[user]
        end(user)
        guard let reader = try? view.pushReader(user), let found = try? view.pushers(of: user),
            !found.isEmpty, let rooms = try? view.pushRooms(of: user)
        else { return }
        var session = Session(partition: partition, reader: reader, rooms: Set(rooms))
        session.counts = before?.counts ?? [:]
        let oldest = WallTime.now.subtracting(milliseconds: settings.ageMaxMilliseconds)
        for pusher in found {
            guard let content = try? JSONValue(parsing: pusher.content, limits: .stored),
                let wish = PusherWish(content)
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
                wish,
                setAt: pusher.setAt,
                pushed: pushed
            )
            let since = max(pusher.setAt, oldest)
            let missed = try? view.missedNotices(to: reader, after: pushed, since: since)
            for notice in missed ?? [] { made.queue(notice) }
            session.pushers[pusher.id] = made
        }
        sessions[user] = session
        for room in rooms { members[room, default: []].insert(user) }
        charge(user, since: begun)
        for id in session.pushers.keys { pump(user, id) }
    }

    // MARK: What happens

    /// Called for each batch that was applied, by a thread that must not be held up.
    private func hear(_ changes: [Change]) {
        let isNeeded = isNeeded.load(ordering: .acquiring)
        let news = changes.filter { change in
            switch change {
            case .user(_, .pushers): true
            case .user(_, .wishes), .room, .receipts, .membership, .tokensVoided, .deactivated,
                .locked:
                isNeeded
            default: false
            }
        }
        guard !news.isEmpty else { return }
        queue.async { [self] in
            for change in news where !isStopped { take(change) }
        }
    }

    private func take(_ change: Change) {
        switch change {
        case .user(let user, .pushers): load(user)
        case .tokensVoided(let user, _), .deactivated(let user):
            if sessions[user] != nil { load(user) }
        // Or open again: then what has waited goes out.
        case .locked(let user): for id in pushers(of: user) { pump(user, id) }
        case .user(let user, .wishes):
            // Also while they rest: what is said from now on is judged by these.
            guard sessions[user] != nil, let reader = try? reading.ownView().pushReader(user) else {
                return
            }
            sessions[user]?.reader = reader
            sessions[user]?.counts = [:]
        case .membership(let user, let room, let membership):
            guard sessions[user] != nil else { return }
            if membership == "invite" { invited[room, default: []].insert(user) }
            // Two partitions tell of it, each in its time.
            let isIn = (try? reading.ownView().isMember(user, of: room)) ?? false
            sessions[user]?.counts[room] = nil
            if isIn {
                sessions[user]?.rooms.insert(room)
                members[room, default: []].insert(user)
            } else {
                sessions[user]?.rooms.remove(room)
                members[room]?.remove(user)
            }
        case .room(let room, let position): said(in: room, at: position)
        case .receipts(let room, let index):
            guard let members = members[room], !members.isEmpty,
                let readers = try? reading.ownView().readers(of: room, since: index)
            else { return }
            for user in readers where members.contains(user) { read(room, by: user) }
        default: break
        }
    }

    private func said(in room: RoomID, at position: StreamPosition) {
        let guests = invited.removeValue(forKey: room) ?? []
        let present = members[room] ?? []
        let readers = present.union(guests).compactMap { sessions[$0]?.reader }
        guard !readers.isEmpty else { return }
        // What cannot be read notifies nobody.
        guard let event = try? reading.ownView().notices(of: position, in: room, to: readers) else {
            return
        }
        for user in present { sessions[user]?.counts[room] = nil }
        if present.contains(event.sender) { read(room, by: event.sender) }
        for notice in event.notices where notice.isInvitation || present.contains(notice.userID) {
            let user = notice.userID
            for id in pushers(of: user) {
                sessions[user]?.pushers[id]?.queue(notice)
                pump(user, id)
            }
        }
    }

    private func pushers(of user: UserID) -> [PusherID] {
        sessions[user].map { Array($0.pushers.keys) } ?? []
    }

    /// Their other devices show a number that is too high.
    private func read(_ room: RoomID, by user: UserID) {
        sessions[user]?.counts[room] = nil
        for id in pushers(of: user) {
            sessions[user]?.pushers[id]?.mayHaveOtherBadge = true
            pump(user, id)
        }
    }

    /// Rooms with something unread, and invitations.
    private func badge(of user: UserID, with notice: PushNotice?, _ view: ReadView) -> Int {
        guard let session = sessions[user] else { return 0 }
        var counts = session.counts
        for room in session.rooms where counts[room] == nil {
            counts[room] = (try? view.unreadCount(of: session.reader, in: room)) ?? 0
        }
        sessions[user]?.counts = counts
        let unread = session.rooms.count { counts[$0] ?? 0 > 0 }
        return unread + ((try? view.invitationCount(of: session.reader, with: notice)) ?? 0)
    }

    // MARK: Telling gateways

    private func pump(_ user: UserID, _ id: PusherID) {
        guard !isStopped, resting[user] == nil, let reader = sessions[user]?.reader,
            var pusher = sessions[user]?.pushers[id], !pusher.isBusy
        else { return }
        let begun = threadNanoseconds()
        defer { charge(user, since: begun) }
        let view = reading.ownView()
        guard (try? view.isLocked(user)) != true else { return }
        let oldest = WallTime.now.subtracting(milliseconds: settings.ageMaxMilliseconds)
        // What cannot be read now is told: better once too often than never.
        let notice = pusher.next(since: oldest) { (try? view.isUnread($0, by: reader)) ?? true }
        defer { sessions[user]?.pushers[id] = pusher }
        guard notice != nil || pusher.mayHaveOtherBadge else { return }
        let badge = badge(of: user, with: notice, view)
        pusher.mayHaveOtherBadge = false
        guard notice != nil || pusher.badge != badge else { return }
        pusher.isBusy = true
        let body = pusher.wish.notification(
            notice,
            badge: badge,
            setAt: pusher.setAt,
            details: settings.tellsContent ? notice.map { view.details(of: $0) } : nil
        )
        let (wish, serial) = (pusher.wish, pusher.serial)
        sent.add(1, ordering: .relaxed)
        client.post(body, to: wish.url) { [self] result in
            queue.async { [self] in
                answered(result, notice, badge, wish, of: user, id, serial)
            }
        }
    }

    private func answered(
        _ result: Result<EgressAnswer, EgressFailure>,
        _ notice: PushNotice?,
        _ badge: Int,
        _ wish: PusherWish,
        of user: UserID,
        _ id: PusherID,
        _ serial: UInt64
    ) {
        let partition = reading.map.partition(of: user)
        guard case .success(let answer) = result, answer.status == 200 else {
            failed.add(1, ordering: .relaxed)
            guard sessions[user]?.pushers[id]?.serial == serial else { return }
            let delay = sessions[user]?.pushers[id]?.failed() ?? 0
            if notice == nil { sessions[user]?.pushers[id]?.mayHaveOtherBadge = true }
            queue.asyncAfter(deadline: .now() + .milliseconds(delay)) { [self] in
                release(user, id, serial)
            }
            return
        }
        let body = try? JSONValue(parsing: answer.body, limits: JSONLimits())
        let rejected = body?["rejected"]?.elements ?? []
        if rejected.contains(.string(wish.pushKey)) {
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
            sessions[user]?.pushers[id]?.told(notice, badge: badge)
        }
        guard let notice else { return release(user, id, serial) }
        // Also where another node leads by now: it waits for this.
        let pushed = EventsPushed(
            userID: user,
            id: id,
            partition: notice.partition.raw,
            position: notice.position.raw
        )
        Task { [self] in
            _ = await perform(.notePushed(NotePushed(pushed)), partition)
            queue.async { [self] in release(user, id, serial) }
        }
    }

    private func release(_ user: UserID, _ id: PusherID, _ serial: UInt64) {
        guard sessions[user]?.pushers[id]?.serial == serial else { return }
        sessions[user]?.pushers[id]?.isBusy = false
        pump(user, id)
    }
}
