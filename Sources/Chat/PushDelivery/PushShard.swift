import Dispatch
import Homeserver
import MatrixModel
import Platform
import Primitives
import Projections
import Queries
import Synchronization

/// The part of the push service that handles some of the users, on its own serial queue.
///
/// It receives the events of each partition in order, evaluates the push rules, and sends the
/// notifications that are still unread. It caches the state that it checks before a request, and
/// the change feed invalidates that state.
///
/// The class is `@unchecked Sendable` because its mutable state is confined to `queue`.
final class PushShard: @unchecked Sendable {
    /// The number of retries after which unreadable events are skipped.
    static let readRetriesMax = 3
    static let readBackoff = Backoff(from: 1_000, to: 64_000)

    let context: PushContext
    let inbox = Mutex(Inbox())
    /// Whether any account of this shard has pushers. Otherwise, room changes are ignored.
    let isNeeded = Atomic<Bool>(false)
    private let number: Int
    private let count: Int
    private let queue = DispatchQueue(label: "wbl-push")

    var sessions: [UserID: Session] = [:]
    /// The users with pushers who are in each room.
    var members: [RoomID: Set<UserID>] = [:]
    /// The users who have just been invited to each room.
    var invited: [RoomID: Set<UserID>] = [:]
    /// The users who are temporarily throttled, each with whether they must be reloaded afterwards.
    private(set) var throttled: [UserID: Bool] = [:]
    /// The users who may have something to send or to evaluate at the end of the current step.
    var due: Set<UserID> = []
    /// The account partitions for which this node pushes.
    private var active: Set<PartitionID> = []
    /// The number of consecutive failures to load each user's pushers.
    private var loadFailures: [UserID: Int] = [:]
    private var isStopped = false
    private var serials: UInt64 = 0

    init(_ number: Int, of count: Int, _ context: PushContext) {
        self.number = number
        self.count = count
        self.context = context
    }

    var readService: ReadService { context.readService }

    func owns(_ user: UserID) -> Bool { UInt(bitPattern: user.hashValue) % UInt(count) == number }

    /// Sets the partitions for which this node pushes, and ends all other sessions. It blocks.
    func setPartitions(_ partitions: Set<PartitionID>) {
        queue.sync {
            active = partitions
            for (user, session) in sessions where !active.contains(session.partition) { end(user) }
            isNeeded.store(!sessions.isEmpty, ordering: .releasing)
        }
    }

    /// Starts to push for those of the users who belong to this shard.
    func start(_ users: [UserID]) {
        schedule { [self] in for user in users where owns(user) { load(user) } }
    }

    func stop() { queue.sync { isStopped = true } }

    /// Runs one step on the queue. Requests are sent only after the step, because its changes may
    /// belong together, such as an event and its redaction.
    func schedule(afterMilliseconds delay: Int = 0, _ step: @escaping @Sendable () -> Void) {
        let work: @Sendable () -> Void = { [self] in
            guard !isStopped else { return }
            step()
            while !due.isEmpty {
                let users = due
                due = []
                for user in users {
                    // The order is random, because the first pusher may trigger throttling.
                    for id in pushers(of: user).shuffled() { pump(user, id) }
                }
                for user in users { evaluateBacklog(of: user) }
            }
        }
        guard delay > 0 else { return queue.async(execute: work) }
        queue.asyncAfter(deadline: .now() + .milliseconds(delay), execute: work)
    }

    // MARK: Sessions

    private func end(_ user: UserID) {
        guard let session = sessions.removeValue(forKey: user) else { return }
        for room in session.rooms {
            members[room]?.remove(user)
            if members[room]?.isEmpty == true { members[room] = nil }
        }
    }

    /// Throttles a user for ten times as long as the work done for them took. Many users share one
    /// queue, and a user can make that work arbitrarily expensive with many rooms, many unread
    /// events, expensive push rules or frequent rule changes.
    ///
    /// - Parameter begun: The value of `threadNanoseconds` before the work.
    func charge(_ user: UserID, since begun: UInt64) {
        let spent = (sessions[user]?.spentNanoseconds ?? 0) + threadNanoseconds() - begun
        let milliseconds = Int(spent / 1_000_000)
        let isDue = milliseconds >= 2 && throttled[user] == nil
        sessions[user]?.spentNanoseconds = isDue ? 0 : spent
        if isDue { throttle(user, milliseconds: 10 * milliseconds) }
    }

    /// Postpones all work for a user who is not throttled yet.
    func throttle(_ user: UserID, milliseconds: Int) {
        throttled[user] = false
        schedule(afterMilliseconds: milliseconds) { [self] in
            if throttled.removeValue(forKey: user) == true { load(user) } else { due.insert(user) }
        }
    }

    /// Loads a user's pushers and queues the notifications that they have not received.
    ///
    /// After a read error, the user has no session until a retry succeeds, because a pusher may
    /// have been removed. The retry finds the notifications of that period.
    ///
    /// - Parameter start: The positions at which the user set a pusher. A new pusher has missed no
    ///   earlier event, so most rooms need not be read.
    func load(_ user: UserID, newPushersAfter start: [PartitionID: StreamPosition] = [:]) {
        guard throttled[user] == nil else {
            throttled[user] = true
            return
        }
        let begun = threadNanoseconds()
        // Changes are enabled before the rows are read, so that no event is missed in between.
        isNeeded.store(true, ordering: .sequentiallyConsistent)
        defer { isNeeded.store(!sessions.isEmpty, ordering: .releasing) }
        let failures = loadFailures.removeValue(forKey: user) ?? 0
        guard active.contains(readService.partition(of: user)) else { return }
        let before = sessions[user]
        end(user)
        do {
            guard
                let session = try readSession(
                    of: user,
                    replacing: before,
                    newPushersAfter: start,
                    failures: failures
                )
            else { return }
            sessions[user] = session
            for room in session.rooms { members[room, default: []].insert(user) }
        } catch {
            // A single failure is normal if a new key has not reached this node yet.
            if failures > 0 { context.report(error) }
            loadFailures[user] = failures + 1
            throttle(user, milliseconds: Int(Self.readBackoff.delay(afterFailures: failures + 1)))
            throttled[user] = true
            return
        }
        charge(user, since: begun)
        due.insert(user)
    }

    /// Returns nil if the user has no pushers.
    private func readSession(
        of user: UserID,
        replacing before: Session?,
        newPushersAfter start: [PartitionID: StreamPosition],
        failures: Int
    ) throws -> Session? {
        let view = readService.localView()
        guard let reader = try view.pushUser(user) else { return nil }
        let found = try view.pushers(of: user)
        guard !found.isEmpty else { return nil }
        var session =
            before ?? Session(partition: readService.partition(of: user), reader: reader)
        session.reader = reader
        session.badge = BadgeCounter()
        let hasMissedChanges = session.hasMissedChanges
        session.hasMissedChanges = false
        if hasMissedChanges { session.rooms = [] }
        // The account's partition may not know of a recent join yet.
        session.rooms.formUnion(try view.pushRooms(of: user))
        session.pushers = [:]
        let oldest = WallTime.now.subtracting(milliseconds: context.settings.ageMaxMilliseconds)
        for pusher in found {
            guard let content = try? JSONValue(parsing: pusher.content, limits: .stored),
                let configuration = PusherConfiguration(content)
            else { continue }
            var known = before?.pushers[pusher.id]
            if let replaced = known, replaced.setAt != pusher.setAt {
                known = nil
                // The recovery of a region replaces a pusher in order to move its positions back.
                context.progress.withLock { $0.remove(pusher.id, of: user, in: session.partition) }
            }
            known?.permission = nil
            known?.invalidateNotifications(in: nil)
            if let known, !hasMissedChanges {
                session.pushers[pusher.id] = known
                continue
            }
            let pushed = try known?.queued ?? positions(of: pusher.id, of: user)
            serials += 1
            var made =
                known
                ?? Pusher(
                    pusher.id,
                    serial: serials,
                    configuration,
                    setAt: pusher.setAt,
                    pushed: pushed
                )
            do {
                let since = max(pusher.setAt, oldest)
                let floors = known == nil ? pushed.merging(start) { max($0, $1) } : pushed
                let missed = try view.missedNotifications(to: reader, after: floors, since: since)
                for notification in missed { made.queue(notification) }
            } catch {
                // One unreadable event must not prevent all future notifications.
                guard failures >= Self.readRetriesMax else { throw error }
                context.report(error)
            }
            session.pushers[pusher.id] = made
        }
        return session
    }

    /// Returns the positions up to which a gateway has accepted events, committed or not.
    private func positions(
        of id: PusherID,
        of user: UserID
    ) throws -> [PartitionID: StreamPosition] {
        let home = readService.partition(of: user)
        // A position moves from memory to the rows, so memory is read first.
        let recent = context.progress.withLock { $0.pushed(to: id, of: user, in: home) }
        return try readService.localView().pushed(to: id, of: user).merging(recent) { max($0, $1) }
    }

    func pushers(of user: UserID) -> [PusherID] {
        sessions[user].map { Array($0.pushers.keys) } ?? []
    }
}
