import Blobs
package import HTTPService
import Homeserver
import Identity
import KeyValue
import MatrixModel
package import Media
import MultiRaft
package import Primitives
package import Providers
package import Reading
import Synchronization
package import Threads

/// The Client-Server API of one node: routes, authentication, rate limits, and the threads that
/// requests run on. Holds nothing that a restart would lose but caches.
package final class Gateway: Sendable {
    package let settings: GatewaySettings
    package let node: GatewayNode
    package let reading: ReadService
    let sessions: SessionCache
    let remembered: RememberedTokens
    let lastSeen = LastSeen()
    let roles = RoleBook()
    let interactive: InteractiveSessions
    let renewable: RenewableTokens
    let oauth: OAuthService
    let deviceGrant: DeviceGrant
    let listBook = ListBook()
    let providers: OpenIDClients
    /// Nil where no directory knows anybody.
    package let directory: LDAPDirectory?
    let networks: NetworkNames
    let passwords: PasswordHasher
    let limiter: RateLimiter
    let notices: Mutex<NoticeBook<NoticeLetter>>
    let alarms: Alarms
    let failedLogins = Mutex(FailedLogins())
    /// What sealed the last line of the record.
    let sealingMonth = Mutex<MonthKeys?>(nil)
    let syncs: SyncWaiter
    let executor: RequestExecutor
    private let turns: TurnTaking
    let media: MediaLibrary
    let mediaNews: MediaNews
    let uploads = AmountsUnderWay()
    /// Counts `TransferPlace`s.
    let transfers = AmountsUnderWay()
    /// People take turns at files, too.
    let fileTurns: TurnTaking
    private let pool: WorkerPool
    private let underWay = Atomic<Int>(0)
    /// Of a thread's time, what one request is taken to need.
    private static let millisecondsOfRequest = 20.0
    private let report: @Sendable (any Error, _ template: String) -> Void

    /// Starts its threads. `stop` ends them.
    ///
    /// - Parameters:
    ///   - pool: request threads, where the feed's wake-ups are handed over too.
    ///   - media: the files that people upload. It is stopped with the gateway.
    ///   - report: hears of failures that are the server's own (answered 500 or 503), to log them.
    package init(
        settings: GatewaySettings,
        node: GatewayNode,
        pool: WorkerPool,
        reading: ReadService,
        media: MediaLibrary,
        report: @escaping @Sendable (any Error, _ template: String) -> Void
    ) {
        self.settings = settings
        self.node = node
        self.reading = reading
        self.report = report
        self.media = media
        fileTurns = TurnTaking(on: { job in if !media.submit(job) { job() } })
        sessions = SessionCache(sessionsMax: settings.sessionsCachedMax)
        interactive = InteractiveSessions(key: node.tokenKey)
        renewable = RenewableTokens(key: node.tokenKey)
        deviceGrant = DeviceGrant(key: node.tokenKey, incarnation: reading.settings.incarnation)
        oauth = OAuthService(key: node.tokenKey, incarnation: reading.settings.incarnation)
        providers = OpenIDClients(settings.openIDProviders, time: node.now)
        directory = settings.directory.map { LDAPDirectory($0) }
        networks = NetworkNames(key: node.tokenKey)
        notices = Mutex(NoticeBook(interval: settings.noticesApartMilliseconds))
        passwords = PasswordHasher(
            threads: settings.passwordThreads,
            waitingMax: settings.passwordWaitingMax,
            cost: settings.passwordCost,
            pepper: node.pepper,
            random: node.random
        )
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
        syncs = SyncWaiter(
            service: reading,
            limits: settings.longPolls,
            execute: { pool.submit($0) },
            executeAll: { pool.submit(all: $0) },
            schedule: { alarms.schedule(afterMilliseconds: $0, $1) },
            worked: threadNanoseconds,
            spent: spent
        )
        let news = MediaNews(alarms)
        mediaNews = news
        do { try listBook.follow(reading) } catch { report(error, "lists") }
        reading.whenMediaChanges { news.tell($0) }
        reading.whenTokensEnd { [sessions, syncs] user, devices in
            sessions.remove(user, devices: devices)
            syncs.revoke(user, devices: devices)
        }
        reading.whenLocked { [sessions, syncs] user in
            sessions.remove(user, devices: nil)
            syncs.release(user)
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

    /// Adds every endpoint to a router.
    package func addRoutes(to router: inout Router<HTTPRoute>) {
        for (action, endpoints) in Endpoint.byAction {
            for endpoint in endpoints {
                let asker: Access.Asker = asksForToken(endpoint) ? .chatSession : .stranger
                for template in endpoint.templates {
                    router.add(
                        endpoint.method,
                        template,
                        for: action,
                        by: asker,
                        route(for: endpoint)
                    )
                }
            }
        }
    }

    /// Answers waiting syncs, as a drain begins: nobody waits for a node that goes.
    package func releaseLongPolls() { syncs.releaseAll() }

    /// Syncs that wait for something new, or are being looked at.
    package var waitingSyncs: Int { syncs.count }

    /// Methods and paths of every endpoint, for tests and documents.
    package static var routes: [(method: HTTPMethod, template: String, answersSecret: Bool)] {
        Endpoint.all.flatMap { endpoint in
            endpoint.templates.map { (endpoint.method, $0, endpoint.answersSecret) }
        }
    }

    /// Ends the gateway's threads and the pool, once the HTTP service has stopped.
    package func stop() {
        alarms.stop()
        passwords.stop()
        providers.stop()
        directory?.stop()
        media.stop()
        pool.stop()
    }

    /// Requests on the request threads, waiting ones included.
    package var requestsUnderWay: Int { underWay.load(ordering: .relaxed) }

    /// The cluster's agreed time. Use it for every instant that other nodes also compare.
    package var time: WallTime { node.now() }

    // MARK: One request

    private func route(for endpoint: Endpoint) -> HTTPRoute {
        let bodyBytesMax =
            switch endpoint.body {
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
            streamsBody: endpoint.body == .upload,
            handle: { [self] request, responder in
                handle(request, endpoint, responder)
            }
        )
    }

    private func asksForToken(_ endpoint: Endpoint) -> Bool {
        switch endpoint.caller {
        case .anyone: false
        case .user: true
        case .directoryReader: !settings.isDirectoryOpen
        case .profileReader: !settings.areProfilesPublic
        }
    }

    private func handle(_ request: HTTPRequest, _ endpoint: Endpoint, _ responder: Responder) {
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

    private func begin(_ endpoint: Endpoint, _ call: Call, _ responder: Responder) {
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
            try limit(endpoint.rate, caller)
        } catch {
            refuse(caller, error, explain, responder)
            return
        }
        if let session = call.authenticated?.session {
            guard !session.isLocked || endpoint.isOpenToLocked else {
                return refuseLate(.locked, endpoint, call, responder)
            }
            lastSeen.note(
                session,
                time: time,
                address: call.request.remoteAddress.description
            )
        }
        switch endpoint.rate {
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
                response.mayBePacked = !endpoint.answersSecret
                return response
            }
        case .respond(let respond):
            // Apart from the person's other requests: an upload may take minutes.
            let person = PersonExecutor(for: call.user, fileTurns)
            run(call.request.template, responder, for: caller, on: person) {
                try await TransferPlace(for: call).hold { try await respond(call) }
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
        _ explain: Endpoint.Explain,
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
    func run(
        _ template: String,
        _ responder: Responder,
        for caller: ByteString? = nil,
        on person: PersonExecutor? = nil,
        saying explain: Endpoint.Explain? = nil,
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
    func note(_ error: any Error, _ template: String) { report(error, template) }

    /// Takes from the caller's bucket, or says how long to wait.
    func limit(
        _ kind: RateKind,
        _ principal: some ByteStringRepresentable,
        cost: Double = 1
    ) throws(MatrixError) {
        try refuse(limiter.take(kind, principal, cost: cost, now: .now))
    }

    /// Counts work that is under way as one more request of somebody: who comes next may have to wait for it.
    func countAsRequest(by user: UserID) {
        limiter.owe(.other, user, cost: 1, now: .now)
    }

    /// Refuses what `limit` would refuse, and takes nothing.
    func checkLimit(_ kind: RateKind, _ principal: some ByteStringRepresentable) throws(MatrixError)
    {
        try refuse(limiter.wait(for: kind, principal, now: .now))
    }

    /// - Parameter wait: nil for what is granted.
    private func refuse(_ wait: UInt64?) throws(MatrixError) {
        if let wait { throw .limitExceeded(retryAfterMilliseconds: Int64(clamping: wait)) }
    }

    struct Cost: Sendable {
        let kind: RateKind
        let principal: ByteString
        init(_ kind: RateKind, _ principal: some ByteStringRepresentable) {
            self.kind = kind
            self.principal = ByteString(principal)
        }
    }

    /// Takes from all of the buckets, or from none.
    func take(_ costs: [Cost]) throws(MatrixError) {
        for (count, cost) in costs.enumerated() {
            do throws(MatrixError) {
                try limit(cost.kind, cost.principal)
            } catch {
                giveBack(costs.prefix(count))
                throw error
            }
        }
    }

    func giveBack(_ costs: some Sequence<Cost>) {
        for cost in costs { limiter.giveBack(cost.kind, cost.principal) }
    }

    // MARK: Errors

    /// The one place where what went wrong becomes an HTTP answer.
    func refusal(of error: any Error, _ template: String) -> HTTPResponse {
        response(to: explanation(of: error, template))
    }

    /// What a client is told of it.
    func explanation(of error: any Error, _ template: String) -> MatrixError {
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
        case let problem as DirectoryProblem: return problem.refusal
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

    @Sendable func response(to error: MatrixError) -> HTTPResponse {
        var response = HTTPResponse(status: error.status, json: error.body)
        if let wait = error.retryAfterSeconds {
            response.headers.append(HTTPHeader("Retry-After", String(wait)))
        }
        return response
    }
}
