import Blobs
import ChangeFeeds
package import HTTPService
import Homeserver
package import Identity
import KeyValue
package import MatrixModel
import Media
import MultiRaft
package import Platform
package import Primitives
package import Reading
import Synchronization

/// The request pipeline of one node: IP rules, authentication, rate limits, and the threads that
/// run requests. It holds only caches, so a restart loses nothing.
package final class Gateway: Sendable {
    package let settings: GatewaySettings
    package let node: GatewayNode
    package let reading: ReadService
    let sessions: SessionCache
    package let remembered: RememberedTokens
    package let lastSeen = LastSeen()
    let roles = RoleBook()
    package let renewable: RenewableTokens
    let listBook = ListBook()
    package let limiter: RateLimiter
    package let alarms: Alarms
    let failedLogins = Mutex(FailedLogins())
    /// What sealed the last line of the record.
    let sealingMonth = Mutex<MonthKeys?>(nil)
    let executor: RequestExecutor
    private let turns: TurnTaking
    package let pool: WorkerPool
    /// Counts the thread time spent for a user, in nanoseconds, against the user's rate limit.
    package let chargeThreadTime: @Sendable (UserID, UInt64) -> Void
    private let underWay = Atomic<Int>(0)
    /// Of a thread's time, what one request is taken to need.
    private static let millisecondsOfRequest = 20.0
    private let report: @Sendable (any Error, _ template: String) -> Void

    /// Starts its threads. `stop` ends them.
    ///
    /// - Parameters:
    ///   - pool: request threads, where the feed's wake-ups are handed over too.
    ///   - report: hears of failures that are the server's own (answered 500 or 503), to log them.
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
        renewable = RenewableTokens(key: node.tokenKey)
        let limiter = RateLimiter(settings.rates, tell: node.tell)
        self.limiter = limiter
        node.whenSpent { limiter.hear($0, now: .now) }
        let alarms = Alarms()
        self.pool = pool
        self.alarms = alarms
        executor = RequestExecutor(pool)
        remembered = RememberedTokens(
            settings.accountContact,
            lag: node.lag,
            ask: { [reading] in reading.catchUp($0, $1) },
            now: { .now },
            schedule: { alarms.schedule(afterMilliseconds: $0, $1) }
        )
        // A slow answer counts for more than a quick one.
        let spent: @Sendable (UserID, UInt64) -> Void = { user, nanoseconds in
            let requests = Double(nanoseconds / 1_000_000) / Self.millisecondsOfRequest
            guard requests >= 1 else { return }
            limiter.owe(.other, user, cost: requests, now: .now)
        }
        turns = TurnTaking(
            // A task cannot be refused half-way: see `RequestExecutor`.
            on: { job in if !pool.submit(job) { job() } },
            meter: .init(worked: threadNanoseconds, spent: { spent(UserID(trusted: $0.raw), $1) })
        )
        chargeThreadTime = spent
        do { try listBook.follow(reading) } catch { report(error, "lists") }
        reading.whenTokensEnd { [sessions] user, devices in
            sessions.remove(user, devices: devices)
        }
        reading.whenLocked { [sessions] user in
            sessions.remove(user, devices: nil)
        }
        do { try roles.follow(reading) } catch { report(error, "roles") }
        turnPresence()
    }

    /// Publishes presence changes in batches, if presence is enabled.
    private func turnPresence() {
        guard let pause = reading.presence?.turnMilliseconds else { return }
        let isTaken = pool.submit { [weak self] in
            guard let self else { return }
            reading.turnPresence()
            alarms.schedule(afterMilliseconds: pause) { [weak self] in self?.turnPresence() }
        }
        // A pool that is full is a reason to wait, one that stopped is the end: the alarms stop before it.
        if !isTaken {
            alarms.schedule(afterMilliseconds: pause) { [weak self] in self?.turnPresence() }
        }
    }

    /// Adds a route for each path of an endpoint.
    func add(
        _ endpoint: BoundEndpoint,
        for action: AccessAction,
        to router: inout Router<HTTPRoute>
    ) {
        let asker: Access.Asker = asksForToken(endpoint) ? .chatSession : .stranger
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
        alarms.stop()
        stopServices()
        pool.stop()
    }

    /// Requests on the request threads, waiting ones included.
    package var requestsUnderWay: Int { underWay.load(ordering: .relaxed) }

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
                // Nobody's megabyte is read before it is known that they might be somebody.
                guard asksForToken(endpoint), token(of: request) == nil,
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

    private func asksForToken(_ endpoint: BoundEndpoint) -> Bool {
        switch endpoint.descriptor.caller {
        case .anyone: false
        case .user: true
        case .directoryReader: !settings.isDirectoryOpen
        case .profileReader: !settings.areProfilesPublic
        }
    }

    private func handle(_ request: HTTPRequest, _ endpoint: BoundEndpoint, _ responder: Responder) {
        guard admits(request, to: endpoint) else {
            let call = Call(gateway: self, request: request, authenticated: nil)
            return refuseLate(.notFromHere, endpoint, call, responder)
        }
        guard asksForToken(endpoint) else {
            begin(
                endpoint,
                Call(gateway: self, request: request, authenticated: nil),
                responder
            )
            return
        }
        do throws(MatrixError) {
            guard let token = token(of: request) else { throw missingToken(in: request) }
            let mac = try mac(of: token)
            let known = sessions.session(of: mac.digest)
            if let session = known, remembered.isFresh(mac.partition) {
                let caller = Call.Authenticated(session: session, mac: mac)
                begin(
                    endpoint,
                    Call(gateway: self, request: request, authenticated: caller),
                    responder
                )
                return
            }
            let address = ByteString(request.remoteAddress.network.description)
            // Who is known guesses no tokens.
            let isGuess = known == nil
            if isGuess { try limit(.unknownToken, address) }
            run(request.template, responder) { [self] in
                // Also the rows may still know a token that was revoked elsewhere.
                let session = try await confirmed(mac)
                if isGuess { limiter.giveBack(.unknownToken, address) }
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

    private func begin(_ endpoint: BoundEndpoint, _ call: Call, _ responder: Responder) {
        if let known = call.authenticated {
            guard
                admits(call.request.remoteAddress, as: role(of: known.session.userID), at: .client)
            else {
                return refuseLate(.notFromHere, endpoint, call, responder)
            }
            // The device is still there, with its keys and what waits for it.
            if let lease = known.mac.lease, lease.endsAt <= time {
                return responder.respond(response(to: .unknownToken(softLogout: true)))
            }
        }
        let caller =
            call.authenticated.map { ByteString($0.session.userID) }
            ?? ByteString(call.request.remoteAddress.network.description)
        let explain = endpoint.work.explanation(call) ?? response
        do throws(MatrixError) {
            try limit(endpoint.descriptor.rate, caller)
        } catch {
            refuse(caller, error, explain, responder)
            return
        }
        if let session = call.authenticated?.session {
            guard !session.isLocked || endpoint.descriptor.isOpenToLocked else {
                return refuseLate(.locked, endpoint, call, responder)
            }
            lastSeen.note(
                session,
                time: time,
                address: call.request.remoteAddress.description
            )
        }
        switch endpoint.descriptor.rate {
        // Nobody does these in their sleep.
        case .message, .typing:
            if let user = call.authenticated?.session.userID { reading.presence?.act(user) }
        default: break
        }
        switch endpoint.work {
        case .start(let start): start(call, responder)
        case .answer(let answer):
            let person = call.authenticated.map { PersonExecutor(for: $0.session.userID, turns) }
            run(call.request.template, responder, for: caller, on: person) {
                let reply = try await AuditScope.asked(from: call.request.remoteAddress) {
                    try await answer(call)
                }
                var response = HTTPResponse(json: reply.body)
                response.mayBePacked = !endpoint.descriptor.answersSecret
                return response
            }
        case .speak(let answer, _):
            run(call.request.template, responder, for: caller, saying: explain) {
                try await AuditScope.asked(from: call.request.remoteAddress) {
                    try await answer(call)
                }
            }
        }
    }

    /// Says why not. Whoever hears again and again that they ask too often, and asks on, waits for it: else their
    /// refusals would cost the server more than what it does for others.
    private func refuse(
        _ caller: ByteString,
        _ error: MatrixError,
        _ explain: EndpointHandler.Explain,
        _ responder: Responder
    ) {
        let response = explain(error)
        if error == .notFromHere {
            return responder.respond(response, after: Self.refusalMilliseconds)
        }
        guard error.status == 429,
            let pause = limiter.take(.refused, caller, now: .now)
        else { return responder.respond(response) }
        responder.respond(response, after: Int(min(pause, 1_000)))
    }

    /// Runs `body` on the request threads and answers what it returns or throws; nothing where it
    /// returns nil, having passed the responder on. Who costs much gives an executor of their own, and who does not
    /// speak Matrix says what is answered to an error.
    package func run(
        _ template: String,
        _ responder: Responder,
        for caller: ByteString? = nil,
        on person: PersonExecutor? = nil,
        saying explain: (@Sendable (MatrixError) -> HTTPResponse)? = nil,
        _ body: @escaping @Sendable () async throws -> HTTPResponse?
    ) {
        let explain = explain ?? response
        guard underWay.load(ordering: .relaxed) < settings.requestsMax else {
            responder.respond(explain(.overloaded))
            return
        }
        underWay.add(1, ordering: .relaxed)
        let threads: any TaskExecutor = if let person { person } else { executor }
        Task(executorPreference: threads) { [self] in
            defer { underWay.subtract(1, ordering: .relaxed) }
            do {
                if let response = try await body() { responder.respond(response) }
            } catch {
                let error = explanation(of: error, template)
                if let caller {
                    refuse(caller, error, explain, responder)
                } else {
                    responder.respond(explain(error))
                }
            }
        }
    }

    /// Runs `body` on the request threads, where nobody waits for an answer.
    package func run(_ template: String, _ body: @escaping @Sendable () async throws -> Void) {
        Task(executorPreference: executor) { [self] in
            do { try await AuditScope.recording(nil, body) } catch { report(error, template) }
        }
    }

    /// A failure that no answer can tell of any more.
    package func note(_ error: any Error, _ template: String) { report(error, template) }

    /// Takes from the caller's bucket, or says how long to wait.
    package func limit(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable,
        cost: Double = 1
    ) throws(MatrixError) {
        try refuse(limiter.take(kind, principal, cost: cost, now: .now))
    }

    /// Counts work that is under way as one more request of somebody: who comes next may have to wait for it.
    package func countAsRequest(by user: UserID) {
        limiter.owe(.other, user, cost: 1, now: .now)
    }

    /// Refuses what `limit` would refuse, and takes nothing.
    package func checkLimit(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable
    ) throws(MatrixError) {
        try refuse(limiter.wait(for: kind, principal, now: .now))
    }

    /// - Parameter wait: nil for what is granted.
    private func refuse(_ wait: UInt64?) throws(MatrixError) {
        if let wait { throw .limitExceeded(retryAfterMilliseconds: Int64(clamping: wait)) }
    }

    package struct Cost: Sendable {
        package let kind: RateKind
        let principal: ByteString
        package init(_ kind: RateKind, _ principal: some ByteStringRepresentable) {
            self.kind = kind
            self.principal = ByteString(principal)
        }
    }

    /// Takes from all of the buckets, or from none.
    package func take(_ costs: [Cost]) throws(MatrixError) {
        for (count, cost) in costs.enumerated() {
            do throws(MatrixError) {
                try limit(cost.kind, cost.principal)
            } catch {
                giveBack(costs.prefix(count))
                throw error
            }
        }
    }

    package func giveBack(_ costs: some Sequence<Cost>) {
        for cost in costs { limiter.giveBack(cost.kind, cost.principal) }
    }

    // MARK: Errors

    /// The one place where what went wrong becomes an HTTP answer.
    package func refusal(of error: any Error, _ template: String) -> HTTPResponse {
        response(to: explanation(of: error, template))
    }

    /// What a client is told of it.
    package func explanation(of error: any Error, _ template: String) -> MatrixError {
        switch error {
        case let error as MatrixError: return error
        case HTTPFault.tooManyCombiningMarks:
            return .invalidParam("The form contains \(CombiningMarks.violation)")
        // Nobody is there to read it.
        case is IncomingBody.Lost:
            return .unavailable("The request could not be processed. Try again.")
        case is MediaLibrary.NotKept:
            return .unavailable(
                "Too few server nodes are available to store this request. Try again."
            )
        case let error as BlobError where error.cause == .noSpace: return .storageFull
        case is PasswordHasher.Overloaded: return .overloaded
        case let problem as any RequestRefusal: return problem.refusal
        case NodeError.outOfService(_): return .outOfService
        case NodeError.unconfirmed:
            return .unavailable(
                "The server timed out while confirming that its data is up to date. Try again."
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
