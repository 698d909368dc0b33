import ChangeFeeds
package import Configuration
package import MatrixModel
package import Platform
package import Primitives
import Projections
package import Sync
import Synchronization

/// The long-poll manager for syncs. A sync without updates waits until the change feed wakes it or
/// its own timeout expires.
///
/// A waiting request is one small object with callbacks, not a task or a thread. Passes run on the
/// read pool. The first is started through `execute`, and later ones run on the thread on which the
/// feed delivers the wake-up, which must also belong to the pool.
package final class SyncWaiter: Sendable {
    /// Runs a job after a delay in milliseconds. The returned closure cancels it.
    package typealias Schedule =
        @Sendable (_ milliseconds: UInt64, _ job: @escaping @Sendable () -> Void) ->
        @Sendable () -> Void
    /// Runs a job in a lane of the read pool.
    package typealias ExecuteInLane = @Sendable (WorkerPool.Lane, @escaping WorkerPool.Job) -> Void
    package typealias SyncCompletion = @Sendable (Result<[UInt8], MatrixError>) -> Void

    /// The limits on concurrent long polls and their timing.
    package struct Limits: Sendable {
        /// The maximum number of polls per device and connection. Above it, the oldest poll
        /// immediately receives an empty response.
        package var perDevice: Int
        package var perUser: Int
        /// The time for which a client whose token is ahead of this node waits for the node to
        /// catch up.
        package var behindMilliseconds: UInt64 = 2_000
        /// The longest pause between responses to a device, or 0 for none. See `ResponsePause`.
        package var pauseMilliseconds: UInt64
        package init(
            _ limits: Configuration.Limits = Configuration().limits,
            pauseMilliseconds: UInt64 = 0
        ) {
            perDevice = limits.longPollsPerDevice
            perUser = limits.longPollsPerUser
            self.pauseMilliseconds = pauseMilliseconds
        }
    }

    private let service: ReadService
    private let fairQueue: FairQueue
    /// The queue in front of the bulk lane, in which each user has at most one job.
    private let catchUpQueue: FairQueue?
    private let schedule: Schedule
    private let limits: Limits
    private let hasQueuedRequests: @Sendable () -> Bool
    private let table: PollTable
    /// The polls that arrived during their pause, grouped by the millisecond at which they resume.
    private let paused = Mutex<[WallTime: [(Poll, LastResponse)]]>([:])

    /// Creates the waiter, which also drives the change feed's background queue.
    ///
    /// - Parameter executeAll: A batch form of `execute`.
    /// - Parameter executeInLane: Runs the jobs that yield to messages, or nil if there are no lanes.
    /// - Parameter hasQueuedRequests: Returns whether requests are waiting for a thread of the pool.
    /// - Parameter cpuTime: Returns the CPU time of the calling thread in nanoseconds.
    /// - Parameter onWorkDone: Receives the time that each pass took for a user.
    package init(
        service: ReadService,
        limits: Limits = Limits(),
        execute: @escaping ReadService.Execute,
        executeAll: ReadService.ExecuteAll? = nil,
        executeInLane: ExecuteInLane? = nil,
        hasQueuedRequests: @escaping @Sendable () -> Bool = { false },
        schedule: @escaping Schedule,
        cpuTime: (@Sendable () -> UInt64)? = nil,
        onWorkDone: @escaping @Sendable (_ user: UserID, _ nanoseconds: UInt64) -> Void = { _, _ in
        }
    ) {
        self.service = service
        self.limits = limits
        fairQueue = FairQueue(
            on: execute,
            all: executeAll ?? { for job in $0 { execute(job) } },
            meter: cpuTime.map { cpuTime in
                .init(threadTime: cpuTime) { onWorkDone(UserID(trusted: $0.raw), $1) }
            }
        )
        self.schedule = schedule
        catchUpQueue = executeInLane.map { execute in FairQueue(on: { execute(.bulk, $0) }) }
        self.hasQueuedRequests = hasQueuedRequests
        table = PollTable(bytes: service.settings.caches.bytes(for: .lastResponses))
        service.feed.startBackground(
            schedule: { _ = schedule($0, $1) },
            execute: { job in
                if let executeInLane { executeInLane(.background, job) } else { execute(job) }
            },
            hasQueuedRequests: hasQueuedRequests
        )
    }

    /// Returns the parsed body of a sliding sync. A device repeats its body in most requests.
    ///
    /// - Parameter read: Parses a body that is not cached.
    package func sliding(
        _ body: [UInt8],
        of device: Requester,
        _ read: () throws(MatrixError) -> SlidingSyncParameters
    ) throws(MatrixError) -> SlidingRequest {
        if let known = table.slidingRequest(of: device, withBody: body) { return known }
        return try service.sliding(body, read)
    }

    /// Starts a long poll. The completion is called exactly once unless the ticket is cancelled
    /// first. It runs on the calling thread, the read pool or the timer's thread.
    @discardableResult
    package func start(
        _ request: SyncRequest,
        trace: RequestTrace? = nil,
        _ respond: @escaping SyncCompletion
    ) -> SyncTicket {
        let poll = Poll(request, trace, respond)
        let (polls, lastResponse) = table.insert(poll)
        for old in overdue(in: polls, for: request.connectionID) { release(old) }
        guard let lastResponse else {
            executeCatchUp(for: poll) { self.begin(poll) }
            return SyncTicket(poll: poll)
        }
        let now = service.now()
        poll.previousPause = lastResponse.pause
        if let due = lastResponse.pause?.end(after: now) {
            pause(poll, lastResponse, due.milliseconds(since: now), until: due)
            return SyncTicket(poll: poll)
        }
        switch resume(poll, lastResponse) {
        case .wait: break
        case .begin: execute(for: poll) { self.begin(poll) }
        case .syncPass(let sync):
            // A peek would overtake the polls that are waiting for a thread.
            let isDone =
                !service.feed.isOverloaded
                && fairQueue.runIfIdle(for: ByteString(poll.userID)) { peek(poll, sync) } == true
            if !isDone { execute(for: poll) { self.syncPass(poll, sync) } }
        }
        return SyncTicket(poll: poll)
    }

    private func pause(
        _ poll: Poll,
        _ lastResponse: LastResponse,
        _ milliseconds: UInt64,
        until due: WallTime
    ) {
        poll.trace?.enter(.wait)
        let isFirst = paused.withLock { paused in
            paused[due, default: []].append((poll, lastResponse))
            return paused[due]!.count == 1
        }
        guard isFirst else { return }
        _ = schedule(milliseconds) { [self] in
            let polls = paused.withLock { $0.removeValue(forKey: due) } ?? []
            let jobs = polls.map { poll, lastResponse -> (user: ByteString, job: FairQueue.Job) in
                (ByteString(poll.userID), { self.resumePaused(poll, lastResponse) })
            }
            for (poll, _) in polls { poll.trace?.enter(.queue) }
            fairQueue.submit(all: jobs)
        }
    }

    private func resumePaused(_ poll: Poll, _ lastResponse: LastResponse) {
        switch resume(poll, lastResponse) {
        case .wait: break
        case .begin: begin(poll)
        case .syncPass(let sync): syncPass(poll, sync)
        }
    }

    private enum Next {
        /// The poll is waiting for the change feed or has ended.
        case wait
        case begin
        case syncPass(PreparedSync)
    }

    /// Resumes a poll. A client that continues from a caught-up position and has missed nothing
    /// waits without a pass. An overloaded node leaves delivered to-device messages to a later pass.
    private func resume(_ poll: Poll, _ lastResponse: LastResponse) -> Next {
        guard let caughtUp = lastResponse.caughtUp,
            !caughtUp.hasMessagesToDelete || service.feed.isOverloaded,
            let sync = service.prepare(poll.request, after: caughtUp)
        else {
            return .begin
        }
        poll.caughtUp = caughtUp
        switch poll.update({ $0.passFinished(caughtUp.body, hasUpdates: false) }) {
        case .nothing: return .wait
        case .respond(let body):
            respond(poll, body)
            return .wait
        case .register: break
        }
        switch register(poll, sync, caughtUp.subscription, after: caughtUp.serial) {
        case .nothing: break
        case .startTimer: startTimer(poll, sync.timeout)
        case .respond(let body): respond(poll, body)
        case .readAgain: return .syncPass(sync.afterWait)
        }
        return .wait
    }

    /// Responds immediately if the updates are in memory, which avoids waking another thread.
    /// Returns false if a full pass is needed.
    private func peek(_ poll: Poll, _ sync: PreparedSync) -> Bool {
        guard let syncPass = service.peek(sync), !syncPass.isEmpty, syncPass.possiblyStale.isEmpty
        else {
            return false
        }
        if case .respond(let body) = poll.update({
            $0.passFinished(syncPass.body, hasUpdates: true)
        }) {
            respond(poll, body, from: syncPass)
        }
        return true
    }

    /// Cancels a poll without a response, because the client has disconnected.
    package func cancel(_ ticket: SyncTicket) {
        end(ticket.poll)
    }

    /// Fails the polls of the given devices, or of all the user's devices, because their tokens
    /// were revoked. The results of running passes are discarded.
    package func revoke(_ user: UserID, devices: [DeviceID]? = nil) {
        let revoked = table.polls(of: user).filter { devices?.contains($0.deviceID) ?? true }
        for poll in revoked { end(poll)?(.failure(.unknownToken())) }
    }

    /// Fails one poll whose token was revoked before the poll was registered.
    package func revoke(_ ticket: SyncTicket) {
        end(ticket.poll)?(.failure(.unknownToken()))
    }

    /// Fails the polls of all accounts in a partition with status 503, because a Raft snapshot may
    /// have revoked their tokens. The clients retry, which authenticates them again.
    package func interruptAll(in partition: PartitionID) {
        for poll in table.all where service.partition(of: poll.userID) == partition {
            end(poll)?(.failure(.behind))
        }
    }

    /// The number of polls that are waiting or running.
    package var count: Int { table.count }

    /// Completes all polls immediately, for shutdown.
    package func releaseAll() {
        for poll in table.all { release(poll) }
    }

    /// Completes a user's polls with their current results.
    package func release(_ user: UserID) {
        for poll in table.polls(of: user) { release(poll) }
    }

    package func release(_ ticket: SyncTicket) { release(ticket.poll) }

    private func overdue(in polls: [Poll], for key: SyncConnectionID) -> [Poll] {
        guard polls.count > min(limits.perDevice, limits.perUser) else { return [] }
        let own = polls.filter { $0.request.connectionID == key }
        var released = Array(own.prefix(max(0, own.count - limits.perDevice)))
        let left = polls.count - released.count
        if left > limits.perUser {
            released += polls.filter { poll in !released.contains { $0 === poll } }
                .prefix(left - limits.perUser)
        }
        return released
    }

    // MARK: Steps

    // `PollState` decides the next step, and these functions perform it. No step runs under a
    // poll's lock.

    private func execute(for poll: Poll, _ job: @escaping @Sendable () -> Void) {
        poll.trace?.enter(.queue)
        fairQueue.submit(for: ByteString(poll.userID), job)
    }

    /// Runs a job of a device that is not polling continuously. Such a sync can be large, and many
    /// arrive together after an outage, so it yields to messages. The job enters the user's fair
    /// queue only when it has a thread, and does not hold up the user's other devices until then.
    private func executeCatchUp(for poll: Poll, _ job: @escaping @Sendable () -> Void) {
        guard let catchUpQueue else { return execute(for: poll, job) }
        poll.trace?.enter(.queue)
        let user = ByteString(poll.userID)
        catchUpQueue.submit(for: user) { self.fairQueue.run(for: user, job) }
    }

    /// Runs a pass on the change feed's thread, but through the user's fair queue and charged to
    /// the user, because users can trigger their own wake-ups.
    private func wake(_ poll: Poll, _ sync: PreparedSync) {
        poll.trace?.enter(.queue)
        fairQueue.run(for: ByteString(poll.userID)) { self.syncPass(poll, sync) }
    }

    private func begin(_ poll: Poll, hasCaughtUp: Bool = false) {
        poll.trace?.enter(.handler)
        // The client may have disconnected while the job was queued.
        guard !poll.isDone else { return }
        do throws(MatrixError) {
            let sync = try service.mappingErrors { try service.prepare(poll.request) }
            guard sync.since == nil else { return syncPass(poll, sync) }
            poll.trace?.enter(.barrier)
            service.prepareFirstSync(
                of: sync.requester.userID,
                on: { self.executeCatchUp(for: poll, $0) }
            ) { [self] failure in
                do throws(MatrixError) {
                    try service.mappingErrors { if let failure { throw failure } }
                    syncPass(poll, sync)
                } catch {
                    end(poll)?(.failure(error))
                }
            }
        } catch {
            guard !hasCaughtUp, error == MatrixError.noSuchFilter else {
                end(poll)?(.failure(error))
                return
            }
            poll.trace?.enter(.barrier)
            // Clients upload a filter immediately before using it, so this node may not have
            // applied it yet.
            service.catchUp([service.partition(of: poll.userID)], .linearizable) {
                [self] failure in
                guard failure == nil else {
                    end(poll)?(.failure(.behind))
                    return
                }
                execute(for: poll) { self.begin(poll, hasCaughtUp: true) }
            }
        }
    }

    /// The number of consecutive passes before the poll yields the thread.
    private static var roundsMax: Int { 3 }

    private func syncPass(_ poll: Poll, _ sync: PreparedSync) {
        for _ in 0..<Self.roundsMax {
            guard !poll.isDone else { return }
            poll.trace?.enter(.handler)
            let result: SyncPassResult
            let isLast = poll.update { $0.isLastPass }
            do {
                result = try service.mappingErrors { try service.syncPass(sync, isLast: isLast) }
            } catch {
                end(poll)?(.failure(error))
                return
            }
            let syncPass: SyncPass
            switch result {
            case .completed(let completed): syncPass = completed
            case .unconfirmed(let partitions): return confirm(poll, sync, partitions)
            case .behind(let positions):
                if catchUp(poll, sync, positions) { return }
                continue
            }
            let hasUpdates = !syncPass.isEmpty || !sync.mayWait
            guard !hasUpdates || isLast || syncPass.possiblyStale.isEmpty else {
                var sync = sync
                if syncPass.possiblyStale.contains(.keys) { sync.keyBarriersLeft -= 1 }
                return confirm(poll, sync, syncPass.possiblyStale)
            }
            poll.caughtUp = syncPass.caughtUp
            switch poll.update({ $0.passFinished(syncPass.body, hasUpdates: hasUpdates) }) {
            case .nothing: return
            case .respond(let body):
                return respond(poll, body, from: syncPass)
            case .register: break
            }
            switch register(poll, sync, syncPass.subscription, after: syncPass.serial) {
            case .nothing: return
            case .startTimer: return startTimer(poll, sync.timeout)
            case .respond(let body): return respond(poll, body)
            case .readAgain: continue
            }
        }
        // A busy room that the filter excludes causes a new change after every pass, so the poll
        // yields.
        execute(for: poll) { self.syncPass(poll, sync) }
    }

    /// Schedules another pass for when this node has applied the positions in the client's token.
    /// After a timeout the client receives what is available, and its next request may reach a more
    /// current node.
    ///
    /// - Returns: False if the node has already caught up.
    private func catchUp(
        _ poll: Poll,
        _ sync: PreparedSync,
        _ positions: [StreamToken.Position]
    ) -> Bool {
        poll.trace?.enter(.barrier)
        let milestone = service.feed.whenPublished(
            positions.map { (partition: $0.partition, index: $0.index) }
        ) { [self] in wake(poll, sync) }
        guard let milestone else { return false }
        _ = schedule(limits.behindMilliseconds) { [self] in
            guard service.feed.cancel(milestone) else { return }
            // Rooms would be missing from the full state and would never be sent.
            guard !sync.fullState else { return fail(poll, lacking: positions) }
            _ = poll.update { $0.expire() }
            execute(for: poll) { self.syncPass(poll, sync) }
        }
        return true
    }

    /// Fails a poll whose token is ahead of this node. The failure is permanent if the positions are
    /// still missing after a read barrier, because no node has them.
    private func fail(_ poll: Poll, lacking positions: [StreamToken.Position]) {
        let partitions = Set(positions.map(\.partition)).intersection(service.map.all)
        service.catchUp(partitions, .linearizable) { [self] failure in
            execute(for: poll) { [self] in
                let view = service.view()
                let isAhead = positions.contains { $0.index > view.applied($0.partition) }
                end(poll)?(.failure(failure == nil && isAhead ? .foreignToken : .behind))
            }
        }
    }

    /// Runs a read barrier and then another pass, so that the response includes the client's own
    /// writes through other nodes. This happens only if there is probably something to send. After a
    /// timeout the client receives what is available.
    private func confirm(_ poll: Poll, _ sync: PreparedSync, _ partitions: Set<PartitionID>) {
        poll.trace?.enter(.barrier)
        let race = OnceFlag()
        let stop = schedule(limits.behindMilliseconds) { [self] in
            guard race.isFirst() else { return }
            _ = poll.update { $0.expire() }
            execute(for: poll) { self.syncPass(poll, sync) }
        }
        service.catchUp(partitions, .confirmedIfReachable) { [self] failure in
            guard race.isFirst() else { return }
            stop()
            if failure != nil { _ = poll.update { $0.expire() } }
            execute(for: poll) { self.syncPass(poll, sync) }
        }
    }

    private func register(
        _ poll: Poll,
        _ sync: PreparedSync,
        _ subscription: FeedSubscription,
        after serial: UInt64
    ) -> PollState<FeedWaiter>.AfterRegistering {
        poll.trace?.enter(.wait)
        let waiter = service.feed.wait(
            subscription,
            after: serial,
            scope: sync.sliding?.feedScope ?? .all,
            openRooms: sync.sliding?.openRooms ?? [],
            now: service.now()
        ) { [self, sync = sync.afterWait] cause in
            poll.wakeCause = cause
            if poll.update({ $0.woken() }) { self.wake(poll, sync) }
        }
        let (step, unwanted) = poll.update { $0.registered(waiter) }
        if let unwanted { service.feed.cancel(unwanted) }
        return step
    }

    private func startTimer(_ poll: Poll, _ timeout: UInt64) {
        let stop = schedule(timeout) { [self] in timeOut(poll) }
        // The poll may have completed in the meantime.
        if !poll.keep(timer: stop) { stop() }
    }

    /// Completes a poll at its timeout. The stored body lacks the changes that are still queued, so
    /// such changes require a last pass.
    private func timeOut(_ poll: Poll) {
        #if PLANTED_BUGS
        if PlantedBug.timeoutSkipsQueue.isActive { return release(poll) }
        #endif
        guard let waiter = poll.update({ $0.timeOut() }) else { return }
        if !service.feed.wakeIfChanged(waiter) { release(poll) }
    }

    /// Completes a poll that has timed out or was superseded by a newer poll of the device.
    private func release(_ poll: Poll) {
        guard let (body, unwanted) = poll.update({ $0.expire() }) else { return }
        service.feed.cancel(unwanted)
        respond(poll, body)
    }

    /// Responds with a stored body that has no updates.
    private func respond(_ poll: Poll, _ body: [UInt8]) {
        service.counters.countResponse(.timeout)
        let last = poll.caughtUp.map { LastResponse(pause: poll.previousPause, caughtUp: $0) }
        close(poll, last)?(.success(body))
    }

    private func respond(_ poll: Poll, _ body: [UInt8], from pass: SyncPass) {
        let cause = poll.wakeCause
        switch cause {
        case nil: service.counters.countResponse(.immediate)
        case .urgent: service.counters.countResponse(.urgent)
        case .background: service.counters.countResponse(.background)
        case .timeout: service.counters.countResponse(.timeout)
        }
        // A message must not wait because typing or a receipt preceded it.
        let pause =
            cause == .background
            ? nil
            : ResponsePause(
                after: poll.previousPause,
                hasWaited: cause != nil,
                isBusy: hasQueuedRequests(),
                now: service.now(),
                limit: limits.pauseMilliseconds
            )
        close(poll, LastResponse(pause: pause, caughtUp: pass.caughtUp))?(.success(body))
    }

    /// Ends a poll. Returns its completion, unless the poll has already completed.
    @discardableResult
    private func end(_ poll: Poll) -> SyncCompletion? {
        let (wasOpen, unwanted) = poll.update { $0.end() }
        if let unwanted { service.feed.cancel(unwanted) }
        return wasOpen ? close(poll) : nil
    }

    /// Stops a finished poll's timer and removes the poll from the table.
    private func close(_ poll: Poll, _ lastResponse: LastResponse? = nil) -> SyncCompletion? {
        let (respond, stop) = poll.close()
        stop?()
        table.remove(poll, lastResponse)
        return respond
    }
}

/// An atomic flag that decides the race between a callback and its timeout.
private final class OnceFlag: Sendable {
    private let isTaken = Atomic(false)
    func isFirst() -> Bool { !isTaken.exchange(true, ordering: .relaxed) }
}

extension MatrixError {
    static let foreignToken = MatrixError.invalidParam(
        "The since token was not issued to this user. Sync again without since."
    )
    static let behind = MatrixError(
        .unknown,
        "This server node is still catching up with the cluster. Try again.",
        status: 503
    )
}
