import Blobs
import ChangeFeeds
import Egress
package import HTTPService
import Homeserver
package import Identity
import KeyValue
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
    let sessions: SessionCache
    package let tokenFreshness: CachedTokenValidator
    package let lastSeen = LastSeen()
    let roles = RoleCache()
    let cachedRefreshTokens = Mutex<(generation: UInt32, tokens: RefreshTokens)?>(nil)
    let ipRuleCache = IPRuleCache()
    package let integrations: IntegrationRegistry
    package let limiter: RateLimiter
    package let activity = ActivityRecorder()
    package let rejections = RejectionCounters()
    package let timers: TimerQueue
    let auditCounters = Mutex(AuditCounters())
    let loginObservers = Mutex<[@Sendable (LoginAttempt) -> Void]>([])
    /// The keys that encrypted the most recent audit entry.
    let cachedMonthKeys = Mutex<MonthKeys?>(nil)
    let appServiceClient = Mutex<EgressClient?>(nil)
    let executor: RequestExecutor
    private let fairQueue: FairQueue
    package let pool: WorkerPool
    /// Counts the thread time spent for a user, in nanoseconds, against the user's rate limit.
    package let chargeThreadTime: @Sendable (UserID, UInt64) -> Void
    private let inFlight = Atomic<Int>(0)
    /// The thread time, in milliseconds, that counts as one request for rate limiting.
    private static let millisecondsOfRequest = 20.0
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
        integrations = IntegrationRegistry(node, reading)
        let limiter = RateLimiter(settings.rates, reportUsage: node.broadcastRateUsage)
        self.limiter = limiter
        node.onPeerRateUsage { limiter.applyPeerUsage($0, now: .now) }
        let timers = TimerQueue()
        self.pool = pool
        self.timers = timers
        executor = RequestExecutor(pool)
        tokenFreshness = CachedTokenValidator(
            settings.accountContact,
            lag: node.lag,
            isBehind: node.isBehind,
            catchUp: { [reading] in reading.catchUp($0, $1) },
            now: { .now },
            schedule: { timers.schedule(afterMilliseconds: $0, $1) },
            isMultiRegion: { [reading] in reading.readsLocally }
        )
        // A slow request counts more against the rate limit than a fast one.
        let spent: @Sendable (UserID, UInt64) -> Void = { user, nanoseconds in
            let requests = Double(nanoseconds / 1_000_000) / Self.millisecondsOfRequest
            guard requests >= 1 else { return }
            limiter.charge(.other, user, cost: requests, now: .now)
        }
        fairQueue = FairQueue(
            // A task that has started cannot be rejected. See `RequestExecutor`.
            on: { job in if !pool.submit(job) { job() } },
            meter: .init(
                threadTime: threadNanoseconds,
                charge: { spent(UserID(trusted: $0.raw), $1) }
            )
        )
        chargeThreadTime = spent
        do { try ipRuleCache.follow(reading) } catch { report(error, "lists") }
        reading.whenTokensEnd { [sessions] user, devices in
            sessions.remove(user, devices: devices)
        }
        reading.whenLocked { [sessions] user in
            sessions.remove(user, devices: nil)
        }
        reading.whenPartitionReplaced { [sessions] in sessions.removeAll(in: $0) }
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

    /// Adds a route for each path of an endpoint.
    func add(
        _ endpoint: BoundEndpoint,
        for action: AccessAction,
        to router: inout Router<HTTPRoute>
    ) {
        let asker: Access.AccessPrincipal = requiresToken(endpoint) ? .matrixSession : .anonymous
        for template in endpoint.descriptor.templates {
            router.add(
                endpoint.descriptor.method,
                template,
                for: action,
                by: asker,
                route(for: endpoint)
            )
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

    // MARK: One request

    private func route(for endpoint: BoundEndpoint) -> HTTPRoute {
        let bodyBytesMax =
            switch endpoint.descriptor.body {
            case .general: settings.limits.bodyBytes
            case .filter: settings.limits.filterBodyBytes
            case .accountData: settings.limits.accountDataBodyBytes
            case .toDevice: settings.limits.toDeviceBodyBytes
            case .upload: settings.limits.uploadBytes
            }
        return HTTPRoute(
            bodyBytesMax: bodyBytesMax,
            admit: { [self] request in
                // Reject a request without a token before reading its body, which may be large.
                guard requiresToken(endpoint), token(of: request) == nil,
                    admits(request, to: endpoint)
                else { return nil }
                return response(to: missingToken(in: request))
            },
            streamsBody: endpoint.descriptor.body == .upload,
            handle: { [self] request, responder in
                handle(request, endpoint, responder)
            }
        )
    }

    private func requiresToken(_ endpoint: BoundEndpoint) -> Bool {
        switch endpoint.descriptor.caller {
        case .anyone, .anyoneOrUser: false
        case .user, .userOnly: true
        case .directoryReader: !settings.isDirectoryOpen
        case .profileReader: !settings.areProfilesPublic
        }
    }

    private func handle(_ request: HTTPRequest, _ endpoint: BoundEndpoint, _ responder: Responder) {
        #if TEST_FEATURE_LEVEL
        if BrokenRelease.failsRequest() {
            return responder.respond(response(to: .internalError))
        }
        #endif
        guard admits(request, to: endpoint) else {
            let call = Call(gateway: self, request: request, authenticated: nil)
            return rejectAfterDelay(.addressNotAllowed, endpoint, call, responder)
        }
        let isOffered = endpoint.descriptor.caller == .anyoneOrUser && token(of: request) != nil
        guard isOffered || requiresToken(endpoint) else {
            if endpoint.descriptor.isAppServiceLogin, let token = token(of: request),
                AppServiceRegistration.canBeToken(token), (try? mac(of: token)) == nil
            {
                return handle(request, endpoint, responder, appServiceToken: token)
            }
            begin(
                endpoint,
                Call(gateway: self, request: request, authenticated: nil),
                responder
            )
            return
        }
        do throws(MatrixError) {
            guard let token = token(of: request) else { throw missingToken(in: request) }
            guard let mac = try? mac(of: token) else {
                guard AppServiceRegistration.canBeToken(token) else { throw .unknownToken() }
                return handle(request, endpoint, responder, appServiceToken: token)
            }
            let known = sessions.session(of: mac.digest)
            if let session = known, session.recheckAt > time, tokenFreshness.isFresh(mac.partition),
                mac.service == nil
            {
                let caller = Call.Authenticated(session: session, mac: mac)
                begin(
                    endpoint,
                    Call(gateway: self, request: request, authenticated: caller),
                    responder
                )
                return
            }
            let address = ByteString(request.remoteAddress.network.description)
            // A cached token is not a guess, so it does not count against the limit for unknown
            // tokens.
            let isGuess = known == nil
            if isGuess { try limit(.unknownToken, address) }
            run(request.template, responder) { [self] in
                // The local state store, like the cache, may still hold a token that was revoked on
                // another node.
                let session = try await confirmedSession(mac)
                if isGuess { limiter.refund(.unknownToken, address) }
                let caller = Call.Authenticated(session: session, mac: mac)
                begin(
                    endpoint,
                    Call(gateway: self, request: request, authenticated: caller),
                    responder
                )
                return nil
            }
        } catch {
            responder.respond(response(to: error))
        }
    }

    /// Handles a request whose token is not an access token, but may be that of a service.
    private func handle(
        _ request: HTTPRequest,
        _ endpoint: BoundEndpoint,
        _ responder: Responder,
        appServiceToken token: String
    ) {
        let network = ByteString(request.remoteAddress.network.description)
        run(request.template, responder, for: network) { [self] in
            let isLogin = endpoint.descriptor.isAppServiceLogin
            let service = try await caller(
                withAppServiceToken: token,
                of: request,
                assertsIdentity: !isLogin
            )
            // A login ignores an unknown token, which a client may have kept from another server.
            guard service != nil || isLogin else { throw MatrixError.unknownToken() }
            begin(
                endpoint,
                Call(gateway: self, request: request, authenticated: service),
                responder
            )
            return nil
        }
    }

    private func begin(_ endpoint: BoundEndpoint, _ call: Call, _ responder: Responder) {
        if let known = call.authenticated {
            responder.setAccount(known.session.userID.raw)
            guard
                admits(call.request.remoteAddress, as: role(of: known.session.userID), at: .client)
            else {
                return rejectAfterDelay(.addressNotAllowed, endpoint, call, responder)
            }
            if known.mac.service != nil, endpoint.descriptor.caller == .userOnly {
                let error = MatrixError.forbidden("An application service cannot use this endpoint")
                return responder.respond(response(to: error))
            }
            // A soft logout keeps the device, its keys and its pending messages.
            if let lease = known.mac.lease, lease.endsAt <= time {
                return responder.respond(response(to: .unknownToken(softLogout: true)))
            }
        }
        let caller =
            call.authenticated.map { ByteString($0.session.userID) }
            ?? principal(withoutToken: call.request)
        let formatError = endpoint.work.errorFormatter(call) ?? response
        do throws(MatrixError) {
            if !call.isExemptFromLimits { try limit(endpoint.descriptor.rate, caller) }
        } catch {
            refuse(caller, error, formatError, responder)
            return
        }
        if let session = call.authenticated?.session {
            guard !session.isLocked || endpoint.descriptor.isOpenToLocked else {
                return rejectAfterDelay(.locked, endpoint, call, responder)
            }
            guard !session.isSuspended || endpoint.descriptor.isOpenToSuspended else {
                return responder.respond(formatError(.suspended))
            }
            do throws(MatrixError) {
                // A service acts as many users from one address, which resembles an attack.
                if call.appService == nil {
                    try observe(session, from: call.request.remoteAddress, calling: endpoint)
                }
            } catch {
                return refuse(caller, error, formatError, responder)
            }
            lastSeen.record(
                session,
                time: time,
                address: call.request.remoteAddress.description
            )
        }
        switch endpoint.descriptor.rate {
        // These requests show that the user is active.
        case .message, .typing:
            if let user = call.authenticated?.session.userID, call.appService == nil {
                reading.presence?.recordActivity(user)
            }
        default: break
        }
        switch endpoint.work {
        case .start(let start): start(call, responder)
        case .json(let answer):
            let userExecutor = call.authenticated.map { self.userExecutor(for: $0.session.userID) }
            run(call.request.template, responder, for: caller, on: userExecutor) {
                let reply = try await AuditScope.withClientAddress(from: call.request.remoteAddress)
                {
                    try await call.run(answer, for: endpoint.descriptor)
                }
                if endpoint.measure == .historyBytes, let session = call.authenticated?.session {
                    let address = call.request.remoteAddress
                    self.activity.record(
                        session,
                        from: address,
                        .historyBytes,
                        amount: reply.body.count
                    )
                }
                var response = HTTPResponse(json: reply.body)
                response.status = reply.status
                response.allowsCompression = !endpoint.descriptor.returnsSecret
                return response
            }
        case .raw(let answer, _):
            run(call.request.template, responder, for: caller, formattingErrorsWith: formatError) {
                try await AuditScope.withClientAddress(from: call.request.remoteAddress) {
                    try await answer(call)
                }
            }
        }
    }

    /// Returns the principal whose rate limit a request without an access token counts against.
    ///
    /// A genuine delay ID counts against its owner, so that other clients behind the same address
    /// cannot block a call's heartbeats. The bucket is not the owner's own, because the owner may
    /// have passed the ID to another service.
    private func principal(withoutToken request: HTTPRequest) -> ByteString {
        guard let id = request.parameters["delayId"], let owner = owner(ofDelayID: id) else {
            return ByteString(request.remoteAddress.network.description)
        }
        return ByteString("delayed events of \(owner)")
    }

    /// Returns an executor that queues work behind the user's other requests and charges it to the
    /// user.
    package func userExecutor(for user: UserID) -> PerUserExecutor {
        PerUserExecutor(for: user, fairQueue)
    }

    /// Sends an error response. A caller that keeps sending requests after repeated 429 responses
    /// receives them with a delay. Otherwise its rejected requests could cost the server more than
    /// serving other users.
    private func refuse(
        _ caller: ByteString,
        _ error: MatrixError,
        _ formatError: EndpointHandler.ErrorFormatter,
        _ responder: Responder
    ) {
        let response = formatError(error)
        if error == .addressNotAllowed {
            return responder.respond(response, after: Self.refusalMilliseconds)
        }
        guard error.status == 429,
            let pause = limiter.take(.refused, caller, now: .now)
        else { return responder.respond(response) }
        responder.respond(response, after: Int(min(pause, 1_000)))
    }

    /// Runs `body` on the request threads and responds with its result or error. If `body` returns
    /// nil, it has passed the responder on and nothing is sent here.
    ///
    /// - Parameter userExecutor: A per-user executor, for requests that may be expensive.
    /// - Parameter formatError: The error formatter of an endpoint that does not return Matrix
    ///   errors.
    package func run(
        _ template: String,
        _ responder: Responder,
        for caller: ByteString? = nil,
        on userExecutor: PerUserExecutor? = nil,
        formattingErrorsWith formatError: (@Sendable (MatrixError) -> HTTPResponse)? = nil,
        _ body: @escaping @Sendable () async throws -> HTTPResponse?
    ) {
        let formatError = formatError ?? response
        guard inFlight.load(ordering: .relaxed) < settings.requestsMax else {
            responder.respond(formatError(.overloaded))
            return
        }
        inFlight.add(1, ordering: .relaxed)
        let threads: any TaskExecutor = if let userExecutor { userExecutor } else { executor }
        Task(executorPreference: threads) { [self] in
            defer { inFlight.subtract(1, ordering: .relaxed) }
            do {
                if let response = try await body() { responder.respond(response) }
            } catch {
                let error = matrixError(of: error, template)
                if let caller {
                    refuse(caller, error, formatError, responder)
                } else {
                    responder.respond(formatError(error))
                }
            }
        }
    }

    /// Runs `body` on the request threads as background work that has no response.
    package func run(_ template: String, _ body: @escaping @Sendable () async throws -> Void) {
        Task(executorPreference: executor) { [self] in
            do { try await AuditScope.recording(nil, body) } catch { report(error, template) }
        }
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

    /// Converts any error to an HTTP response. This is the only place that does so.
    package func errorResponse(of error: any Error, _ template: String) -> HTTPResponse {
        response(to: matrixError(of: error, template))
    }

    /// Converts any error to the Matrix error that the client receives, and reports unexpected
    /// errors.
    package func matrixError(of error: any Error, _ template: String) -> MatrixError {
        switch error {
        case let error as MatrixError: return error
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
        case NodeError.outOfService(_): return .outOfService
        case NodeError.unconfirmed:
            return .unavailable(
                "The server could not confirm that its data is up to date. Try again."
            )
        case let error as StoreError where error.code == .withheld: return .outOfService
        default:
            report(error, template)
            return error is NodeError ? .unavailable("") : .internalError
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
