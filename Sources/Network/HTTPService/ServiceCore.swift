import Configuration
import Logging
import NIOHPACK
import Primitives
import Synchronization

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The settings, router and resource limits that all connections of a server share.
final class ServiceCore: Sendable {
    let settings: HTTPSettings
    private let firstRouter: Router<HTTPRoute>
    private let lateRouter = AtomicLazyReference<SetOnce<Router<HTTPRoute>>>()
    private let refusal = AtomicLazyReference<SetOnce<Refusal>>()
    let errorBody: @Sendable (HTTPFault) -> [UInt8]
    private let usesPlainRetryResponse: @Sendable (String) -> Bool
    let accessLog: (@Sendable (AccessRecord) -> Void)?
    let logger: Logger
    let connectionLimiter: ConnectionLimiter
    let commonFieldBytes: [UInt8]
    /// The common header fields for HTTP/2.
    let commonHeaders: HPACKHeaders
    let draining = Atomic<Bool>(false)
    let allowsKeepAlive = Atomic<Bool>(true)
    let isKeepAlivePaused = Atomic<Bool>(false)
    private let bodies: ByteBudget
    /// The HTTP/1 connections that wait for a request body. Each counts as one byte.
    private let bodyConnections: ByteBudget
    private let responses: ByteBudget
    private let hasWarnedAboutProxy = Atomic(false)
    /// The Unix time of the last warning about rejected connections, or 0 if there was none.
    private let refusedAt = Atomic(0)
    private static let refusedSeconds = 60

    init(
        settings: HTTPSettings,
        router: Router<HTTPRoute>,
        errorBody: @escaping @Sendable (HTTPFault) -> [UInt8],
        usesPlainRetryResponse: @escaping @Sendable (_ template: String) -> Bool,
        accessLog: (@Sendable (AccessRecord) -> Void)?,
        logger: Logger
    ) {
        let headBytesMax = settings.limits.requestLineBytes + settings.limits.headerBytes
        precondition(headBytesMax < 1 << 24, "the request head limit is 16 MiB or more")
        precondition(settings.tickMilliseconds > 0, "the timer tick is not positive")
        self.settings = settings
        firstRouter = router
        self.errorBody = errorBody
        self.usesPlainRetryResponse = usesPlainRetryResponse
        self.accessLog = accessLog
        self.logger = logger
        connectionLimiter = ConnectionLimiter(settings)
        bodies = ByteBudget(
            totalMax: settings.bodyBytesInFlightMax,
            shareMax: settings.bodyBytesPerAddressMax
        )
        bodyConnections = ByteBudget(
            totalMax: .max,
            shareMax: settings.limits.connectionsPerAddress
        )
        responses = ByteBudget(
            totalMax: settings.responseBytesInFlightMax,
            shareMax: settings.responseBytesPerAddressMax
        )
        var fields: [UInt8] = []
        for header in settings.commonHeaders { FieldWriter.append(header, to: &fields) }
        commonFieldBytes = fields
        commonHeaders = HPACKHeaders(
            settings.commonHeaders.map {
                ($0.name.lowercased(), FieldWriter.sanitized($0.value))
            }
        )
    }

    /// A box for a value that is set once and read by every request.
    private final class SetOnce<Value: Sendable>: Sendable {
        let value: Value
        init(_ value: Value) { self.value = value }
    }

    private struct Refusal: Sendable {
        let templates: Set<String>
        let response: HTTPResponse
    }

    private func router(for request: HTTPRequest) -> Router<HTTPRoute> {
        if let host = settings.virtualHost, request.isAddressed(to: host.name) {
            return host.router
        }
        return lateRouter.load()?.value ?? firstRouter
    }

    func serve(_ router: Router<HTTPRoute>) { _ = lateRouter.storeIfNil(SetOnce(router)) }

    func refuse(allBut templates: Set<String>, with response: HTTPResponse) {
        _ = refusal.storeIfNil(SetOnce(Refusal(templates: templates, response: response)))
    }

    var keepsAlive: Bool {
        allowsKeepAlive.load(ordering: .relaxed) && !isKeepAlivePaused.load(ordering: .relaxed)
    }

    /// The action for a request, decided from its head alone.
    enum Plan {
        case handle(HTTPRoute, HTTPRequest)
        case respond(HTTPResponse, HTTPRequest)
    }

    /// Applies the headers of trusted proxies, validates the request and selects the route.
    func plan(_ parsed: HTTPRequest) -> Plan {
        // An invalid request must also count against its client's limits, and not its proxy's.
        var request = parsed
        resolve(&request)
        // The CORS preflight response is the same for all paths, so it needs no route or token.
        if request.method == .options { return .respond(HTTPResponse(status: 204), request) }
        guard !request.hasTooManyCombiningMarks else {
            return .respond(response(to: .tooManyCombiningMarks), request)
        }
        switch router(for: request).match(request.method, request.pathBytes) {
        case .found(let route, let template, let parameters):
            request.template = template
            request.parameters = parameters
            if let refusal = refusal.load()?.value, !refusal.templates.contains(template) {
                let usesPlainRetryResponse = usesPlainRetryResponse(template)
                return .respond(
                    usesPlainRetryResponse ? .retryLater("Try again later") : refusal.response,
                    request
                )
            }
            if let refusal = route.admit?(request) { return .respond(refusal, request) }
            return .handle(route, request)
        case .wrongMethod(let allowed):
            var response = response(to: .wrongMethod)
            let names = allowed.map(\.name).joined(separator: ", ")
            response.headers.append(HTTPHeader("Allow", names + ", OPTIONS"))
            return .respond(response, request)
        case .undecodable:
            return .respond(response(to: .undecodablePath), request)
        case .unknown:
            return .respond(response(to: .unknownPath), request)
        }
    }

    func response(to fault: HTTPFault, at template: String = "") -> HTTPResponse {
        if fault.isTransient, usesPlainRetryResponse(template) {
            return .retryLater("Try again later")
        }
        var response = HTTPResponse(status: fault.status, json: errorBody(fault))
        if fault == .overloaded { response.headers.append(HTTPHeader("Retry-After", "2")) }
        return response
    }

    /// Warns that a peer outside `trustedProxies` sent `X-Forwarded-For`, because all users of such
    /// a proxy appear to have one address. The warning is logged only once, because any client can
    /// send the header.
    private func warnAboutUntrustedProxy(_ peer: IPAddress, _ request: HTTPRequest) {
        guard !hasWarnedAboutProxy.load(ordering: .relaxed),
            request.headerBytes("x-forwarded-for") != nil,
            !hasWarnedAboutProxy.exchange(true, ordering: .relaxed)
        else { return }
        logger.warning(
            "ignoring forwarded client address from untrusted peer",
            metadata: [
                "address": "\(peer)",
                "hint": "If this address is your reverse proxy, add it to network.trusted_proxies.",
            ]
        )
    }

    /// Logs a rejected connection at most once a minute, so that clients cannot flood the log.
    func logRejectedConnection(_ address: IPAddress, _ limit: ConnectionLimiter.Limit) {
        let (now, last) = (time(nil), refusedAt.load(ordering: .relaxed))
        guard last == 0 || now >= last + Self.refusedSeconds || now < last,
            refusedAt.compareExchange(expected: last, desired: now, ordering: .relaxed).exchanged
        else { return }
        logger.warning(
            "connection limit reached; rejecting connections",
            metadata: ["address": "\(address)", "limit": "\(limit.rawValue)"]
        )
    }

    /// Sets the client address and protocol that trusted proxies reported.
    private func resolve(_ request: inout HTTPRequest) {
        let peer = request.remoteAddress
        guard connectionLimiter.isTrustedProxy(peer) else {
            return warnAboutUntrustedProxy(peer, request)
        }
        request.remoteAddress = ForwardedClient.address(
            peer: peer,
            // Addresses are ASCII. Masking all other bytes keeps the cost of unvalidated text linear.
            forwardedFor: request.headerValues("x-forwarded-for").map { value in
                String(decoding: value.utf8.map { min($0, 0x7F) }, as: UTF8.self)
            },
            trusted: settings.trustedProxies
        )
        if let proto = request.headerBytes("x-forwarded-proto") {
            request.isTLS = equalsLowercased(proto, "https")
        }
    }

    /// Reserves memory for a request body. Returns false if the budget is exhausted.
    func reserveBody(_ bytes: Int, from address: IPAddress) -> Bool {
        bodies.reserve(bytes, for: address, kind: connectionLimiter.kind(of: address))
    }

    /// Counts a connection that waits for a body. Returns false if the client has too many.
    ///
    /// `ConnectionLimiter` sees only the address of a proxy. One client of the proxy could otherwise
    /// occupy all connections, which also fails the proxy's health checks.
    func reserveBodyConnection(from address: IPAddress) -> Bool {
        bodyConnections.reserve(1, for: address, kind: connectionLimiter.kind(of: address))
    }

    /// Releases the memory reserved for a body and aborts the body if it is incomplete.
    func releaseBody(_ intake: RequestBodyReader) {
        // The reservation is released before the handler can observe the abort.
        bodies.release(intake.takeReserved(), for: intake.request.remoteAddress)
        if intake.holdsConnection { bodyConnections.release(1, for: intake.request.remoteAddress) }
        intake.holdsConnection = false
        intake.abort()
    }

    var bodyBytesHeld: Int { bodies.held }

    /// Reserves memory for a large response for the lifetime of the result. Returns nil if the
    /// budget is exhausted.
    func reserveResponse(_ bytes: Int, to address: IPAddress) -> ResponseReservation? {
        guard responses.reserve(bytes, for: address, kind: connectionLimiter.kind(of: address))
        else {
            return nil
        }
        return ResponseReservation(bytes, to: address, responses)
    }

    var responseBytesHeld: Int { responses.held }

    func logMissingResponse(_ template: String) {
        logger.error(
            "request handler finished without a response",
            metadata: ["route": "\(template)"]
        )
    }
}

/// A reservation in the response memory budget that is released on deinitialisation.
final class ResponseReservation: Sendable {
    private let bytes: Int
    private let address: IPAddress
    private let budget: ByteBudget

    fileprivate init(_ bytes: Int, to address: IPAddress, _ budget: ByteBudget) {
        self.bytes = bytes
        self.address = address
        self.budget = budget
    }

    deinit { budget.release(bytes, for: address) }
}
