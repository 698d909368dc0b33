import ChangeFeeds
import Keyspace
package import MatrixModel
import Primitives
import Sync
import Synchronization
import Platform

/// The long poll. A sync that has nothing to tell is kept until the feed wakes it or its own
/// time-out comes; no other timer touches it.
///
/// A waiting request is one small object with callbacks, no task and no thread. Looking happens
/// on the reading pool: the first time through `execute`, later on whatever thread the feed's
/// hand-over brings, which must be the pool too.
package final class SyncWaiter: Sendable {
    /// Runs a job after so many milliseconds unless the returned closure is called before.
    package typealias Schedule =
        @Sendable (_ milliseconds: UInt64, _ job: @escaping @Sendable () -> Void) ->
        @Sendable () -> Void
    package typealias Answer = @Sendable (Result<[UInt8], MatrixError>) -> Void

    package struct Limits: Sendable {
        /// Of one device and connection. Above it the oldest is answered at once with nothing new.
        package var perDevice = 2
        package var perUser = 20
        /// How long a client that comes from another node waits for this one to have applied what it knows.
        package var behindMilliseconds: UInt64 = 2_000
        /// A device is told something once in so many milliseconds. In a busy room something new is there whenever
        /// a client comes back: it would get an answer for each message. What comes meanwhile goes out together.
        /// 0 for at once.
        package var pauseMilliseconds: UInt64
        package init(perDevice: Int = 2, perUser: Int = 20, pauseMilliseconds: UInt64 = 0) {
            self.perDevice = perDevice
            self.perUser = perUser
            self.pauseMilliseconds = pauseMilliseconds
        }
    }

    private let service: ReadService
    private let turns: TurnTaking
    private let schedule: Schedule
    private let limits: Limits
    private struct Table: Sendable {
        /// By user, oldest first.
        var polls: [UserID: [Poll]] = [:]
        /// Of each device's last few connections, the latest last: it may name a new one with each request.
        var devices = RecentEntries<Requester, [Connection]>(max: 16_384)

        mutating func told(at place: SyncPlace) -> Told? {
            devices.find(place.device)?.last { $0.name == place.connection }?.told
        }

        mutating func keep(_ told: Told, at place: SyncPlace) {
            var known = (devices.find(place.device) ?? []).filter { $0.name != place.connection }
            if known.count >= Connection.perDeviceMax { known.removeFirst() }
            known.append(Connection(name: place.connection, told: told))
            devices.keep(known, place.device)
        }
    }

    private struct Connection: Sendable {
        static let perDeviceMax = 4

        let name: ByteString?
        let told: Told
    }

    /// When a device was last told something, and where that left it.
    private struct Told: Sendable {
        let time: WallTime
        let rest: SyncRest?
    }

    private let table = Mutex(Table())
    /// Polls that came too soon, by the millisecond in which they are looked at, together.
    private let paused = Mutex<[WallTime: [(Poll, Told)]]>([:])

    /// - Parameters:
    ///   - executeAll: does what `execute` does, for many jobs at a time.
    ///   - worked: Nanoseconds that the calling thread has worked.
    ///   - spent: Hears what each look of a person took.
    package init(
        service: ReadService,
        limits: Limits = Limits(),
        execute: @escaping ReadService.Execute,
        executeAll: ReadService.ExecuteAll? = nil,
        schedule: @escaping Schedule,
        worked: (@Sendable () -> UInt64)? = nil,
        spent: @escaping @Sendable (_ user: UserID, _ nanoseconds: UInt64) -> Void = { _, _ in }
    ) {
        self.service = service
        self.limits = limits
        turns = TurnTaking(
            on: execute,
            all: executeAll ?? { for job in $0 { execute(job) } },
            meter: worked.map { worked in
                .init(worked: worked) { spent(UserID(trusted: $0.raw), $1) }
            }
        )
        self.schedule = schedule
    }

    /// Answers exactly once, here or on a thread of the pool or of the schedule, unless the ticket is
    /// cancelled before.
    @discardableResult
    package func start(_ request: SyncRequest, _ answer: @escaping Answer) -> SyncTicket {
        let poll = Poll(request, answer)
        let (released, told) = table.withLock { table in
            table.polls[poll.userID, default: []].append(poll)
            return (
                overdue(in: table.polls[poll.userID]!, for: request.place),
                request.mayWait ? table.told(at: request.place) : nil
            )
        }
        for old in released { release(old) }
        guard let told else {
            execute(for: poll) { self.begin(poll) }
            return SyncTicket(poll: poll)
        }
        let (now, due) = (service.now(), told.time.adding(milliseconds: limits.pauseMilliseconds))
        // Unless the clock was set back.
        if now < due, told.time <= now {
            pause(poll, told, due.milliseconds(since: now), until: due)
            return SyncTicket(poll: poll)
        }
        switch goOn(poll, told) {
        case .wait: break
        case .begin: execute(for: poll) { self.begin(poll) }
        case .look(let sync):
            if !glance(poll, sync) { execute(for: poll) { self.look(poll, sync) } }
        }
        return SyncTicket(poll: poll)
    }

    private func pause(_ poll: Poll, _ told: Told, _ milliseconds: UInt64, until due: WallTime) {
        let isFirst = paused.withLock { paused in
            paused[due, default: []].append((poll, told))
            return paused[due]!.count == 1
        }
        guard isFirst else { return }
        _ = schedule(milliseconds) { [self] in
            let polls = paused.withLock { $0.removeValue(forKey: due) } ?? []
            let jobs = polls.map { poll, told -> (person: ByteString, job: TurnTaking.Job) in
                (ByteString(poll.userID), { self.comeBack(poll, told) })
            }
            turns.submit(all: jobs)
        }
    }

    private func comeBack(_ poll: Poll, _ told: Told) {
        switch goOn(poll, told) {
        case .wait: break
        case .begin: begin(poll)
        case .look(let sync): look(poll, sync)
        }
    }

    private enum Next {
        /// It is the feed's move, or nobody's.
        case wait
        case begin
        case look(PreparedSync)
    }

    /// Whoever comes back from where they were left, and missed nothing since, waits without a look.
    private func goOn(_ poll: Poll, _ told: Told) -> Next {
        guard let rest = told.rest, let sync = service.prepare(poll.request, after: rest) else {
            return .begin
        }
        switch poll.update({ $0.looked(rest.body, isNews: false) }) {
        case .nothing: return .wait
        case .answer(let body):
            answer(poll, body)
            return .wait
        case .register: break
        }
        switch register(poll, sync, rest.subscription, after: rest.serial) {
        case .nothing: break
        case .startTimer: startTimer(poll, sync.timeout)
        case .answer(let body): answer(poll, body)
        case .lookAgain: return .look(sync)
        }
        return .wait
    }

    /// Tells news that is in memory at once: no other thread has to be woken for it. False where it takes more.
    private func glance(_ poll: Poll, _ sync: PreparedSync) -> Bool {
        guard let look = service.glance(sync), !look.isEmpty, look.doubtful.isEmpty else {
            return false
        }
        if case .answer(let body) = poll.update({ $0.looked(look.body, isNews: true) }) {
            answer(poll, body, Told(time: service.now(), rest: look.rest))
        }
        return true
    }

    /// The client went away: nobody is answered.
    package func cancel(_ ticket: SyncTicket) {
        end(ticket.poll)
    }

    /// The tokens of these devices, or of all the user's, are void: whoever waits with one is told
    /// so at once, and nothing of a look that is under way.
    package func revoke(_ user: UserID, devices: [DeviceID]? = nil) {
        let void = table.withLock { table in
            (table.polls[user] ?? []).filter { devices?.contains($0.deviceID) ?? true }
        }
        for poll in void { end(poll)?(.failure(.unknownToken())) }
    }

    /// The same for one poll, whose token was void before it was known here.
    package func revoke(_ ticket: SyncTicket) {
        end(ticket.poll)?(.failure(.unknownToken()))
    }

    /// How many are waiting or being looked at.
    package var count: Int { table.withLock { $0.polls.values.reduce(0) { $0 + $1.count } } }

    /// Answers everybody at once: the node goes down.
    package func releaseAll() {
        let all = table.withLock { $0.polls.values.flatMap { $0 } }
        for poll in all { release(poll) }
    }

    /// Answers the user's polls with what there is.
    package func release(_ user: UserID) {
        for poll in table.withLock({ $0.polls[user] ?? [] }) { release(poll) }
    }

    package func release(_ ticket: SyncTicket) { release(ticket.poll) }

    private func overdue(in polls: [Poll], for place: SyncPlace) -> [Poll] {
        guard polls.count > min(limits.perDevice, limits.perUser) else { return [] }
        let own = polls.filter { $0.request.place == place }
        var released = Array(own.prefix(max(0, own.count - limits.perDevice)))
        let left = polls.count - released.count
        if left > limits.perUser {
            released += polls.filter { poll in !released.contains { $0 === poll } }
                .prefix(left - limits.perUser)
        }
        return released
    }

    // MARK: Steps

    // `PollState` says what comes next; here it is done. Nothing is done under a poll's lock.

    private func execute(for poll: Poll, _ job: @escaping @Sendable () -> Void) {
        turns.submit(for: ByteString(poll.userID), job)
    }

    /// On the thread that the feed brought, but in the person's turn and at their cost: they can ring it themselves.
    private func wake(_ poll: Poll, _ sync: PreparedSync) {
        turns.run(for: ByteString(poll.userID)) { self.look(poll, sync) }
    }

    private func begin(_ poll: Poll, hasCaughtUp: Bool = false) {
        // Its client may have gone while others had their turn.
        guard !poll.isDone else { return }
        do throws(MatrixError) {
            let sync = try service.answering { try service.prepare(poll.request) }
            guard sync.since == nil else { return look(poll, sync) }
            service.prepareFirstSync(of: sync.requester.userID, on: { self.execute(for: poll, $0) })
            { [self] failure in
                do throws(MatrixError) {
                    try service.answering { if let failure { throw failure } }
                    look(poll, sync)
                } catch {
                    end(poll)?(.failure(error))
                }
            }
        } catch {
            guard !hasCaughtUp, error == MatrixError.noSuchFilter else {
                end(poll)?(.failure(error))
                return
            }
            // Clients store their filter right before they use it: this node may be yet to hear of it.
            service.catchUp([service.map.partition(of: poll.userID)]) { [self] failure in
                guard failure == nil else {
                    end(poll)?(.failure(.behind))
                    return
                }
                execute(for: poll) { self.begin(poll, hasCaughtUp: true) }
            }
        }
    }

    /// Looks one after another before others get the thread.
    private static var roundsMax: Int { 3 }

    private func look(_ poll: Poll, _ sync: PreparedSync) {
        for _ in 0..<Self.roundsMax {
            guard !poll.isDone else { return }
            let sight: SyncSight
            let isLast = poll.update { $0.isLastLook }
            do {
                sight = try service.answering { try service.look(sync, isLast: isLast) }
            } catch {
                end(poll)?(.failure(error))
                return
            }
            let look: SyncLook
            switch sight {
            case .seen(let seen): look = seen
            case .behind(let positions):
                if catchUp(poll, sync, positions) { return }
                continue
            }
            let isNews = !look.isEmpty || !sync.mayWait
            guard !isNews || isLast || look.doubtful.isEmpty else {
                return confirm(poll, sync, look.doubtful)
            }
            switch poll.update({ $0.looked(look.body, isNews: isNews) }) {
            case .nothing: return
            case .answer(let body):
                return answer(poll, body, Told(time: service.now(), rest: look.rest))
            case .register: break
            }
            switch register(poll, sync, look.subscription, after: look.serial) {
            case .nothing: return
            case .startTimer: return startTimer(poll, sync.timeout)
            case .answer(let body): return answer(poll, body)
            case .lookAgain: continue
            }
        }
        // A busy room that the filter leaves out: there is something new after every look.
        execute(for: poll) { self.look(poll, sync) }
    }

    /// Looks again when this node has applied what the client's token knows of. If that takes too long,
    /// the client gets what can be told without: its next request may find a better node.
    ///
    /// - Returns: false when that is so by now.
    private func catchUp(
        _ poll: Poll,
        _ sync: PreparedSync,
        _ positions: [StreamToken.Position]
    ) -> Bool {
        let milestone = service.feed.whenPublished(
            positions.map { (partition: $0.partition, index: $0.index) }
        ) { [self] in wake(poll, sync) }
        guard let milestone else { return false }
        _ = schedule(limits.behindMilliseconds) { [self] in
            guard service.feed.giveUp(milestone) else { return }
            // Rooms would be missing from the whole state, and never be told.
            guard !sync.fullState else {
                end(poll)?(.failure(.behind))
                return
            }
            _ = poll.update { $0.timeIsUp() }
            execute(for: poll) { self.look(poll, sync) }
        }
        return true
    }

    /// Looks again when this node has what had been answered elsewhere before the request came: its client's
    /// own writes may be among it. As long as nothing is to be told, nobody is asked. If it takes too long, the
    /// client gets what there is.
    private func confirm(_ poll: Poll, _ sync: PreparedSync, _ partitions: Set<PartitionID>) {
        let goesOn = FirstOfTwo()
        let stop = schedule(limits.behindMilliseconds) { [self] in
            guard goesOn.isFirst() else { return }
            _ = poll.update { $0.timeIsUp() }
            execute(for: poll) { self.look(poll, sync) }
        }
        service.catchUp(partitions.sorted()) { [self] failure in
            guard goesOn.isFirst() else { return }
            stop()
            if failure != nil { _ = poll.update { $0.timeIsUp() } }
            execute(for: poll) { self.look(poll, sync) }
        }
    }

    private func register(
        _ poll: Poll,
        _ sync: PreparedSync,
        _ subscription: FeedSubscription,
        after serial: UInt64
    ) -> PollState<FeedWaiter>.AfterRegistering {
        let waiter = service.feed.wait(
            subscription,
            after: serial,
            now: service.now()
        ) { [self, sync = sync.atRest] in
            if poll.update({ $0.rang() }) { self.wake(poll, sync) }
        }
        let (step, unwanted) = poll.update { $0.registered(waiter) }
        if let unwanted { service.feed.giveUp(unwanted) }
        return step
    }

    private func startTimer(_ poll: Poll, _ timeout: UInt64) {
        let stop = schedule(timeout) { [self] in release(poll) }
        // It may have been answered meanwhile.
        if !poll.keep(timer: stop) { stop() }
    }

    /// Time is up, or a newer poll of the device took the place.
    private func release(_ poll: Poll) {
        guard let (body, unwanted) = poll.update({ $0.timeIsUp() }) else { return }
        service.feed.giveUp(unwanted)
        answer(poll, body)
    }

    private func answer(_ poll: Poll, _ body: [UInt8], _ told: Told? = nil) {
        close(poll, told)?(.success(body))
    }

    /// Nothing more happens to the poll. Returns what answers its client, unless that was done.
    @discardableResult
    private func end(_ poll: Poll) -> Answer? {
        let (wasOpen, unwanted) = poll.update { $0.end() }
        if let unwanted { service.feed.giveUp(unwanted) }
        return wasOpen ? close(poll) : nil
    }

    /// Takes a poll that is done out of everything.
    private func close(_ poll: Poll, _ told: Told? = nil) -> Answer? {
        let (answer, stop) = poll.close()
        stop?()
        let user = poll.userID
        table.withLock { table in
            if let told { table.keep(told, at: poll.request.place) }
            guard let place = table.polls[user]?.firstIndex(where: { $0 === poll }) else { return }
            table.polls[user]!.remove(at: place)
            if table.polls[user]!.isEmpty { table.polls[user] = nil }
        }
        return answer
    }
}

/// An answer and a timer, of which whoever comes first goes on.
private final class FirstOfTwo: Sendable {
    private let isTaken = Atomic(false)
    func isFirst() -> Bool { !isTaken.exchange(true, ordering: .relaxed) }
}

extension MatrixError {
    fileprivate static let behind = MatrixError(
        .unknown,
        "This server node is still catching up with the cluster. Try again.",
        status: 503
    )
}

/// A long poll under way, to be cancelled when its client goes away.
package struct SyncTicket: Sendable {
    let poll: Poll
}

/// One request, where it is, and what answers it.
final class Poll: Sendable {
    typealias Answer = @Sendable (Result<[UInt8], MatrixError>) -> Void

    private struct Open: Sendable {
        var state = PollState<FeedWaiter>()
        /// Given out once, and gone then: the client's connection knows the poll too.
        var answer: Answer?
        var stopTimer: (@Sendable () -> Void)?
    }

    let request: SyncRequest
    private let open: Mutex<Open>

    init(_ request: SyncRequest, _ answer: @escaping Answer) {
        self.request = request
        open = Mutex(Open(answer: answer))
    }

    var isDone: Bool { open.withLock { $0.state.isDone } }
    var userID: UserID { request.requester.userID }
    var deviceID: DeviceID { request.requester.deviceID }

    func update<Step: Sendable>(_ body: (inout PollState<FeedWaiter>) -> Step) -> Step {
        open.withLock { body(&$0.state) }
    }

    /// False when the poll is done: nobody would stop the timer.
    func keep(timer stop: @escaping @Sendable () -> Void) -> Bool {
        open.withLock { open in
            guard !open.state.isDone else { return false }
            open.stopTimer = stop
            return true
        }
    }

    func close() -> (answer: Answer?, stopTimer: (@Sendable () -> Void)?) {
        open.withLock { open in
            defer { (open.answer, open.stopTimer) = (nil, nil) }
            return (open.answer, open.stopTimer)
        }
    }
}
