import Projections
import Blobs
import ChangeFeeds
package import Commands
package import Credentials
package import HTTPService
import Homeserver
package import MatrixModel
import Media
import MultiRaft
package import Platform
package import Primitives
package import Queries
import Synchronization

/// The request pipeline of one node: IP rules, authentication, rate limits, and the threads that
/// run requests. It holds only caches, so a restart loses nothing.
package final class Gateway: Sendable {
    package let settings: GatewaySettings
    package let node: GatewayNode
    package let reading: ReadService
    package let commands: CommandClient
    let sessions: SessionCache
    package let tokenFreshness: CachedTokenValidator
    package let lastSeen = LastSeen()
    let roles = RoleCache()
    let cachedRefreshTokens = Mutex<(generation: UInt32, tokens: RefreshTokens)?>(nil)
    let ipRuleCache = IPRuleCache()
    package let policies: PolicyCache
    let emptyServerGuard = EmptyServerGuard()
    package let importGate: ImportGate
    package let importedTokens: ImportedTokens
    let incompleteBodies = InFlightCounters()
    package let integrations: IntegrationRegistry
    package let limiter: RateLimiter
    package let addresses: AddressClassifier
    package let activity = ActivityRecorder()
    package let rejections = RejectionCounters()
    package let timers: TimerQueue
    let loginObservers = Mutex<[@Sendable (LoginAttempt) -> Void]>([])
    package let appServices = AppServiceClient()
    let executor: RequestExecutor
    private let fairQueue: FairQueue
    package let pool: WorkerPool
    private let inFlight = Atomic<Int>(0)
    private let report: @Sendable (any Error, _ template: String) -> Void

    /// Creates the gateway and starts its threads. `stop` ends them.
    ///
    /// - Parameter pool: The request threads, which also run the change feed's wake-ups.
    /// - Parameter report: Receives server-side failures (status 500 or 503) so that they can be
    ///   logged.
    package init(
        settings: GatewaySettings,
        node: GatewayNode,
        pool: WorkerPool,
        reading: ReadService,
        report: @escaping @Sendable (any Error, _ template: String) -> Void
    ) {
        self.settings = settings
        self.node = node
        self.reading = reading
        self.report = report
        sessions = SessionCache(sessionsMax: settings.sessionsCachedMax)
        let policies = PolicyCache(settings.configuredPolicies)
        self.policies = policies
        (importGate, importedTokens) = (ImportGate(reading), ImportedTokens(reading))
        integrations = IntegrationRegistry(node, reading)
        let addresses = AddressClassifier(isOffice: { policies.current.isOffice($0) })
        self.addresses = addresses
        let limiter = RateLimiter(
            settings.rates,
            reportUsage: node.broadcastRateUsage,
            factor: { addresses.factor(of: $0, for: $1) }
        )
        self.limiter = limiter
        node.onPeerRateUsage { limiter.applyPeerUsage($0, now: .now) }
        let timers = TimerQueue()
        self.pool = pool
        self.timers = timers
        reading.toDeviceCleaner.pause { timers.schedule(afterMilliseconds: $0, $1, ifStopped: $1) }
        executor = RequestExecutor(pool)
        commands = CommandClient(
            node: node,
            reading: reading,
            deadlineMilliseconds: settings.deadlineMilliseconds,
            pool: pool,
            timers: timers,
            mayUseReserve: { [roles] in roles.role(of: $0).isPrivileged },
            report: report
        )
        tokenFreshness = CachedTokenValidator(
            settings.accountContact,
            lag: node.lag,
            isBehind: node.isBehind,
            catchUp: { [reading] in reading.catchUp($0, $1) },
            now: { .now },
            schedule: { timers.schedule(afterMilliseconds: $0, $1) },
            isMultiRegion: { [reading] in reading.readsLocally },
            canQueueLocks: { node.lockQueue() != nil }
        )
        // A task that has started cannot be rejected. See `RequestExecutor`.
        fairQueue = FairQueue(on: { job in if !pool.submit(job) { job() } })
        do { try ipRuleCache.follow(reading) } catch { report(error, "lists") }
        do { try policies.follow(reading) } catch { report(error, "policies") }
        reading.whenTokensEnd { [sessions] user, devices in
            sessions.remove(user, devices: devices)
        }
        reading.whenLocked { [sessions] user in
            sessions.remove(user, devices: nil)
        }
        reading.whenPartitionReplaced { [sessions] replaced in
            // A queue can contain a lock for an account of any partition.
            let isQueue = node.topology().lockQueues(node.map).contains(replaced)
            for partition in isQueue ? node.map.all : [replaced] {
                sessions.removeAll(in: partition)
            }
        }
        do { try roles.follow(reading) } catch { report(error, "roles") }
        publishPresence()
    }

    /// Publishes presence changes in batches, if presence is enabled.
    private func publishPresence() {
        guard let pause = reading.presence?.tickMilliseconds else { return }
        let isAccepted = pool.submit { [weak self] in
            guard let self else { return }
            reading.tickPresence()
            timers.schedule(afterMilliseconds: pause) { [weak self] in self?.publishPresence() }
        }
        // If the pool is full, retry later. If the pool has stopped, the retry never fires, because
        // the timers stop first.
        if !isAccepted {
            timers.schedule(afterMilliseconds: pause) { [weak self] in self?.publishPresence() }
        }
    }

    /// Stops the timers and the request threads. Call it after the HTTP service has stopped.
    ///
    /// - Parameter stopServices: Stops the services that were built on this gateway. It runs after
    ///   the last timer has fired, while the request threads can still finish suspended requests.
    package func stop(_ stopServices: () -> Void) {
        timers.stop()
        stopServices()
        pool.stop()
    }

    /// The number of requests on the request threads, including those that are waiting.
    package var requestsInFlight: Int { inFlight.load(ordering: .relaxed) }

    /// The cluster's agreed time. Use it for every instant that other nodes also compare.
    package var time: WallTime { node.now() }

    /// Whether this node has been cut off from the home region for too long to serve any request.
    package var hasAutonomyEnded: Bool { tokenFreshness.hasAutonomyEnded }

    // MARK: Threads and limits

    /// Returns an executor that queues work behind the user's other requests and charges it to the
    /// user.
    package func userExecutor(for user: UserID) -> PerUserExecutor {
        fairExecutor(for: ByteString(user), charging: ByteString(user))
    }

    func fairExecutor(for queue: ByteString, charging principal: ByteString) -> PerUserExecutor {
        PerUserExecutor(for: queue, fairQueue) { [self] in chargeThreadTime($0, to: principal) }
    }

    /// Counts thread time against a rate limit, so that a slow request costs more than a fast one.
    package func chargeThreadTime(_ nanoseconds: UInt64, to principal: some ByteStringRepresentable)
    {
        let requests = Double(nanoseconds) / Double(PerUserExecutor.requestNanoseconds)
        if requests >= 1 { limiter.charge(.other, principal, cost: requests, now: .now) }
    }

    /// Runs `body` as a task and responds with its result or error. If `body` returns nil, it has
    /// passed the responder on and nothing is sent here.
    func startTask(
        for call: Call,
        _ responder: Responder,
        on threads: any TaskExecutor,
        _ body: @escaping @Sendable () async throws -> HTTPResponse?
    ) {
        guard inFlight.load(ordering: .relaxed) < settings.requestsMax else {
            return call.refuse(.overloaded, responder)
        }
        inFlight.add(1, ordering: .relaxed)
        responder.trace.enter(.queue)
        Task(executorPreference: threads) { [self] in
            defer { inFlight.subtract(1, ordering: .relaxed) }
            responder.trace.enter(.handler)
            await RequestTrace.current.withValue(responder.trace) {
                do {
                    if let response = try await body() { responder.respond(response) }
                } catch {
                    call.refuse(matrixError(of: error, call.request.template), responder)
                }
            }
        }
    }

    /// Runs `body` on the request threads as background work that has no response.
    package func run(_ template: String, _ body: @escaping @Sendable () async throws -> Void) {
        commands.run(template, body)
    }

    /// Runs `body` on the request threads and blocks until it finishes. See `CommandClient.waiting`.
    package func waiting<Value: Sendable>(
        _ body: @escaping @Sendable () async throws -> Value
    ) throws -> Value {
        try commands.waiting(body)
    }

    /// Reports a failure that can no longer be returned in a response.
    package func reportError(_ error: any Error, _ template: String) { report(error, template) }

    /// Takes `cost` from the principal's token bucket.
    ///
    /// - Throws: `M_LIMIT_EXCEEDED` with the time to wait.
    package func limit(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable,
        cost: Double = 1
    ) throws(MatrixError) {
        try refuse(kind, limiter.take(kind, principal, cost: cost, now: .now))
    }

    /// Charges in-flight work to a user as one additional request, which may delay the user's next
    /// request.
    package func countAsRequest(by user: UserID) {
        limiter.charge(.other, user, cost: 1, now: .now)
    }

    /// Throws if `limit` would throw, but takes nothing from the bucket.
    package func checkLimit(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable
    ) throws(MatrixError) {
        try refuse(kind, limiter.wait(for: kind, principal, now: .now))
    }

    /// Throws `M_LIMIT_EXCEEDED` unless `wait`, in milliseconds, is nil.
    private func refuse(_ kind: RateKind, _ wait: UInt64?) throws(MatrixError) {
        guard let wait else { return }
        rejections.countRateLimited(kind)
        throw .limitExceeded(retryAfterMilliseconds: Int64(clamping: wait))
    }

    /// One charge against the token bucket of a rate limit and principal.
    package struct Cost: Sendable {
        package let kind: RateKind
        let principal: ByteString
        package init(_ kind: RateKind, _ principal: some ByteStringRepresentable) {
            self.kind = kind
            self.principal = ByteString(principal)
        }
    }

    /// Takes from all of the buckets, or from none if any limit is exceeded.
    package func take(_ costs: [Cost]) throws(MatrixError) {
        for (count, cost) in costs.enumerated() {
            do throws(MatrixError) {
                try limit(cost.kind, cost.principal)
            } catch {
                refund(costs.prefix(count))
                throw error
            }
        }
    }

    package func refund(_ costs: some Sequence<Cost>) {
        for cost in costs { limiter.refund(cost.kind, cost.principal) }
    }

    // MARK: Errors

    /// Converts any error to the Matrix error that the client receives, and reports unexpected
    /// errors.
    package func matrixError(of error: any Error, _ template: String) -> MatrixError {
        switch error {
        case HTTPFault.tooManyCombiningMarks:
            return .invalidParam("The form contains \(CombiningMarks.violation)")
        // The client has disconnected, so it will not read this response.
        case is IncomingBody.Aborted:
            return .unavailable("The request could not be processed. Try again.")
        case is MediaLibrary.NotReplicated:
            return .unavailable(
                "Too few server nodes are available to store this request. Try again."
            )
        case let error as BlobError where error.cause == .noSpace: return .storageFull
        case is PasswordHasher.Overloaded: return .overloaded
        case let problem as any MatrixErrorConvertible: return problem.matrixError
        default: return commands.matrixError(of: error, template)
        }
    }

    @Sendable package func response(to error: MatrixError) -> HTTPResponse {
        var response = HTTPResponse(status: error.status, json: error.body)
        if let wait = error.retryAfterSeconds {
            response.headers.append(HTTPHeader("Retry-After", String(wait)))
        }
        return response
    }
}
