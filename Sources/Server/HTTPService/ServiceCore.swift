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

/// What every connection of a server needs and nobody changes after the start.
final class ServiceCore: Sendable {
    let settings: HTTPSettings
    private let firstRouter: Router<HTTPRoute>
    private let lateRouter = AtomicLazyReference<Late<Router<HTTPRoute>>>()
    private let refusal = AtomicLazyReference<Late<Refusal>>()
    let errorBody: @Sendable (HTTPFault) -> [UInt8]
    private let isQuiet: @Sendable (String) -> Bool
    let accessLog: (@Sendable (AccessRecord) -> Void)?
    let logger: Logger
    let ledger: ConnectionLedger
    let commonFieldBytes: [UInt8]
    /// The same for HTTP/2.
    let commonHeaders: HPACKHeaders
    let draining = Atomic<Bool>(false)
    private let bodies: ByteBudget
    private let answers: ByteBudget
    private let isProxyNamed = Atomic(false)
    /// When refused connections were last told; 0 for never.
    private let refusedAt = Atomic(0)
    private static let refusedSeconds = 60

    init(
        settings: HTTPSettings,
        router: Router<HTTPRoute>,
        errorBody: @escaping @Sendable (HTTPFault) -> [UInt8],
        isQuiet: @escaping @Sendable (_ template: String) -> Bool,
        accessLog: (@Sendable (AccessRecord) -> Void)?,
        logger: Logger
    ) {
        let headBytesMax = settings.requestLineBytesMax + settings.headerBytesMax
        precondition(headBytesMax < 1 << 24, "a head stays far below what its offsets can tell")
        precondition(settings.tickMilliseconds > 0, "the wheel turns")
        self.settings = settings
        firstRouter = router
        self.errorBody = errorBody
        self.isQuiet = isQuiet
        self.accessLog = accessLog
        self.logger = logger
        ledger = ConnectionLedger(settings)
        bodies = ByteBudget(
            totalMax: settings.bodyBytesInFlightMax,
            shareMax: settings.bodyBytesPerAddressMax
        )
        answers = ByteBudget(
            totalMax: settings.answerBytesInFlightMax,
            shareMax: settings.answerBytesPerAddressMax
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

    /// Set once, read by every request.
    private final class Late<Value: Sendable>: Sendable {
        let value: Value
        init(_ value: Value) { self.value = value }
    }

    private struct Refusal: Sendable {
        let templates: Set<String>
        let response: HTTPResponse
    }

    private var router: Router<HTTPRoute> { lateRouter.load()?.value ?? firstRouter }

    func serve(_ router: Router<HTTPRoute>) { _ = lateRouter.storeIfNil(Late(router)) }

    func refuse(allBut templates: Set<String>, with response: HTTPResponse) {
        _ = refusal.storeIfNil(Late(Refusal(templates: templates, response: response)))
    }

    var isDraining: Bool { draining.load(ordering: .relaxed) }

    /// What becomes of a request, by its head alone.
    enum Plan {
        case handle(HTTPRoute, HTTPRequest)
        case answer(HTTPResponse, HTTPRequest)
    }

    /// Applies the headers of trusted proxies, validates the request and selects the route.
    func plan(_ parsed: HTTPRequest) -> Plan {
        // An invalid request must also count against its client's limits, and not its proxy's.
        var request = resolved(parsed)
        // A preflight asks what browsers may do, which is the same everywhere: no route, no token.
        if request.method == .options { return .answer(HTTPResponse(status: 204), request) }
        guard !request.hasTooManyCombiningMarks else {
            return .answer(response(to: .tooManyCombiningMarks), request)
        }
        switch router.match(request.method, request.pathBytes) {
        case .found(let route, let template, let parameters):
            request.template = template
            request.parameters = parameters
            if let refusal = refusal.load()?.value, !refusal.templates.contains(template) {
                let isQuiet = isQuiet(template)
                return .answer(isQuiet ? .later("Try again later") : refusal.response, request)
            }
            if let refusal = route.admit?(request) { return .answer(refusal, request) }
            return .handle(route, request)
        case .wrongMethod(let allowed):
            var response = response(to: .wrongMethod)
            let names = allowed.map(\.name).joined(separator: ", ")
            response.headers.append(HTTPHeader("Allow", names + ", OPTIONS"))
            return .answer(response, request)
        case .undecodable:
            return .answer(response(to: .undecodablePath), request)
        case .unknown:
            return .answer(response(to: .unknownPath), request)
        }
    }

    func response(to fault: HTTPFault, at template: String = "") -> HTTPResponse {
        if fault.mayPass, isQuiet(template) { return .later("Try again later") }
        var response = HTTPResponse(status: fault.status, json: errorBody(fault))
        if fault == .overloaded { response.headers.append(HTTPHeader("Retry-After", "2")) }
        return response
    }

    /// Once: anybody can send that field. A proxy that nobody named makes one address of all people.
    private func nameProxy(_ peer: IPAddress, _ request: HTTPRequest) {
        guard !isProxyNamed.load(ordering: .relaxed),
            request.headerBytes("x-forwarded-for") != nil,
            !isProxyNamed.exchange(true, ordering: .relaxed)
        else { return }
        logger.warning(
            "ignoring forwarded client address from untrusted peer",
            metadata: [
                "address": "\(peer)",
                "hint": "If this address is your reverse proxy, add it to network.trusted_proxies.",
            ]
        )
    }

    /// Once a minute at most: the log is not for strangers to fill.
    func noteRefused(_ address: IPAddress, _ limit: ConnectionLedger.Limit) {
        let (now, last) = (time(nil), refusedAt.load(ordering: .relaxed))
        guard last == 0 || now >= last + Self.refusedSeconds || now < last,
            refusedAt.compareExchange(expected: last, desired: now, ordering: .relaxed).exchanged
        else { return }
        logger.warning(
            "connection limit reached; rejecting connections",
            metadata: ["address": "\(address)", "limit": "\(limit.rawValue)"]
        )
    }

    /// The request as its client sent it, whatever proxies lie between.
    private func resolved(_ request: HTTPRequest) -> HTTPRequest {
        let peer = request.remoteAddress
        guard ledger.isTrustedProxy(peer) else {
            nameProxy(peer, request)
            return request
        }
        var request = request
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
        return request
    }

    /// Counts bytes of a body being received; false if the server holds too many already.
    func reserveBody(_ bytes: Int, from address: IPAddress) -> Bool {
        bodies.take(bytes, for: address, hasShare: hasShare(address))
    }

    /// No more of the body is taken in.
    func releaseBody(_ intake: BodyIntake) {
        // Whoever reads it hears of the end when nothing is held for it any more.
        bodies.giveBack(intake.takeReserved(), for: intake.request.remoteAddress)
        intake.lose()
    }

    var bodyBytesHeld: Int { bodies.held }

    /// Counts a large answer for as long as the holder lives; nil if clients already make the
    /// server hold too many bytes of such answers.
    func holdAnswer(_ bytes: Int, to address: IPAddress) -> AnswerHold? {
        guard answers.take(bytes, for: address, hasShare: hasShare(address)) else { return nil }
        return AnswerHold(bytes, to: address, answers)
    }

    var answerBytesHeld: Int { answers.held }

    private func hasShare(_ address: IPAddress) -> Bool {
        !address.isLoopback && !ledger.isTrustedProxy(address)
    }

    func noteUnanswered(_ template: String) {
        logger.error(
            "request handler finished without a response",
            metadata: ["route": "\(template)"]
        )
    }
}

/// The bytes of one large answer, counted until its connection lets go of them.
final class AnswerHold: Sendable {
    private let bytes: Int
    private let address: IPAddress
    private let budget: ByteBudget

    fileprivate init(_ bytes: Int, to address: IPAddress, _ budget: ByteBudget) {
        self.bytes = bytes
        self.address = address
        self.budget = budget
    }

    deinit { budget.giveBack(bytes, for: address) }
}

/// An answer with the bytes it holds, if they are many.
struct HeldResponse {
    let response: HTTPResponse
    let hold: AnswerHold?

    /// The response, or a refusal in its place when too many bytes of others wait to be taken.
    /// - Parameter promptBytes: what is written at once, and not counted.
    init(
        _ response: HTTPResponse,
        above promptBytes: Int,
        to address: IPAddress,
        _ service: ServiceCore
    ) {
        guard response.body.count > promptBytes else {
            self.response = response
            hold = nil
            return
        }
        hold = service.holdAnswer(response.body.count, to: address)
        self.response = hold == nil ? service.response(to: .overloaded) : response
    }
}
