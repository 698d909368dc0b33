import NIOCore
import Platform
import Primitives
import Synchronization

/// A connection that carries exchanges.
protocol ExchangeCarrier: AnyObject {
    /// The place of the connection in the limiter, or nil if no listener accepted it.
    var slot: ConnectionSlot? { get }
    /// Writes the response. Called on the event loop, at most once for each open exchange.
    func send(_ response: HTTPResponse, for exchange: Exchange)
    /// Ends an exchange that has no response and whose client has disconnected.
    func abandon(_ exchange: Exchange)
    /// Resumes reading after the handler has consumed part of a backpressured body.
    func resumeBody(of exchange: Exchange)
}

/// The state of one request between its dispatch to a handler and its response.
///
/// The type is `@unchecked Sendable` because mutable state outside `shared` is confined to the
/// event loop.
final class Exchange: WheelEntry, @unchecked Sendable {
    typealias Callback = @Sendable () -> Void

    struct Callbacks {
        var onClose: Callback?
        var onDeadline: Callback?
    }

    struct Shared {
        var hasResponse = false
        var isClosed = false
        var callbacks = Callbacks()
        var account: String?

        mutating func takeCallbacks() -> Callbacks {
            defer { callbacks = Callbacks() }
            return callbacks
        }
    }

    let context: LoopContext
    let mailbox: LoopMailbox
    /// The HTTP/2 stream ID, or 0 for HTTP/1.
    let streamID: Int
    let method: HTTPMethod
    let template: String
    var requestBodyBytes: Int
    let remoteAddress: IPAddress
    let slot: ConnectionSlot?
    let start: NIODeadline
    let trace = RequestTrace()
    let keepsAlive: Bool
    private let isTLS: Bool
    /// A copy of the `Accept-Encoding` value, so that a waiting long poll does not retain its
    /// entire request.
    private let acceptEncoding: [UInt8]?
    var wheelPosition = WheelPosition()
    /// The connection, or nil after the response or a disconnection.
    private var carrier: (any ExchangeCarrier)?
    private var deadlineTick: Int?
    /// Receives the chunks of a streamed response.
    var onChunk: (([UInt8]?) -> Void)?
    private let shared = Mutex(Shared())

    init(
        _ request: borrowing HTTPRequest,
        on carrier: any ExchangeCarrier,
        context: LoopContext,
        streamID: Int,
        keepsAlive: Bool
    ) {
        self.context = context
        mailbox = context.mailbox
        self.streamID = streamID
        method = request.method
        template = request.template
        requestBodyBytes = request.body.count
        remoteAddress = request.remoteAddress
        slot = carrier.slot
        isTLS = request.isTLS
        start = .now()
        self.keepsAlive = keepsAlive
        acceptEncoding = request.acceptEncoding
        self.carrier = carrier
        bump(context.counters.requests)
        bump(context.counters.requestsInFlight)
    }

    // MARK: Any thread

    /// Claims the right to respond. Returns false if the exchange already has a response.
    func claim() -> Bool {
        let callbacks = shared.withLock { shared -> Callbacks? in
            guard !shared.hasResponse else { return nil }
            shared.hasResponse = true
            return shared.takeCallbacks()
        }
        return releaseOutsideLock(callbacks) != nil
    }

    func setAccount(_ account: String) { shared.withLock { $0.account = account } }

    var isClosed: Bool { shared.withLock { $0.isClosed } }

    /// Whether the client accepts gzip. This is parsed on demand because few responses are large
    /// enough to compress.
    var acceptsGzip: Bool { acceptEncoding.map(ResponseCompression.acceptsGzip) ?? false }

    func setOnClose(_ body: @escaping Callback) {
        let (callNow, old) = shared.withLock { shared -> (Bool, Callback?) in
            guard !shared.hasResponse else { return (false, nil) }
            guard !shared.isClosed else { return (true, nil) }
            let old = shared.callbacks.onClose
            shared.callbacks.onClose = body
            return (false, old)
        }
        releaseOutsideLock(old)
        if callNow { body() }
    }

    func setDeadline(milliseconds: Int, _ body: @escaping Callback) {
        let (isOpen, old) = shared.withLock { shared -> (Bool, Callback?) in
            guard !shared.hasResponse else { return (false, nil) }
            let old = shared.callbacks.onDeadline
            shared.callbacks.onDeadline = body
            return (true, old)
        }
        releaseOutsideLock(old)
        guard isOpen else { return }
        if mailbox.eventLoop.inEventLoop {
            schedule(afterMilliseconds: milliseconds)
        } else {
            mailbox.post(.init(exchange: self, content: .deadline(milliseconds: milliseconds)))
        }
    }

    /// Keeps a value alive until after the lock is released.
    ///
    /// A callback may hold the last reference to a `Responder`, whose deinitialiser takes the lock
    /// again. Without this call, the optimiser may release an unused value inside the lock.
    @discardableResult
    private func releaseOutsideLock<Value>(_ value: Value) -> Value {
        withExtendedLifetime(value) { value }
    }

    // MARK: Event loop only

    func deliver(_ response: HTTPResponse) {
        guard let carrier else { return }
        finish()
        carrier.send(response, for: self)
    }

    /// Handles a `Responder` that was released without a response.
    func deliverFault() {
        guard let carrier else { return }
        if isClosed {
            finish()
            logIfAbandonedLate()
            return carrier.abandon(self)
        }
        context.service.logMissingResponse(template)
        deliver(context.service.response(to: .noResponse, at: template))
    }

    func resumeBody() { carrier?.resumeBody(of: self) }

    func schedule(afterMilliseconds milliseconds: Int) {
        guard carrier != nil else { return }
        // Part of the current tick has elapsed, so one is added to avoid firing early.
        let tick = context.wheel.tick + context.ticks(milliseconds) + 1
        deadlineTick = tick
        context.wheel.schedule(self, at: tick)
    }

    func wake(at tick: Int) -> Int? {
        guard carrier != nil, let deadlineTick else { return nil }
        guard tick >= deadlineTick else { return deadlineTick }
        self.deadlineTick = nil
        let body = shared.withLock { shared in
            let body = shared.callbacks.onDeadline
            shared.callbacks.onDeadline = nil
            return body
        }
        body?()
        return self.deadlineTick
    }

    /// Records that the client has disconnected or closed its sending side, and calls `onClose`.
    func noteClosed() {
        let body = shared.withLock { shared in
            shared.isClosed = true
            let body = shared.callbacks.onClose
            shared.callbacks.onClose = nil
            return body
        }
        body?()
    }

    /// Ends the exchange when a response can no longer be sent.
    func disconnect() {
        guard carrier != nil else { return }
        finish()
        logIfAbandonedLate()
        noteClosed()
        // A deadline callback that will never run must not retain its responder.
        releaseOutsideLock(shared.withLock { $0.takeCallbacks() })
    }

    private func finish() {
        carrier = nil
        context.wheel.remove(self)
        bump(context.counters.requestsInFlight, by: -1)
    }
}

extension Exchange {
    /// Stops receiving the request body, because the handler has responded before its end.
    func discardBody(_ reader: RequestBodyReader) {
        requestBodyBytes = reader.received
        context.service.releaseBody(reader)
    }

    /// Reserves memory for a response and writes the access log. If the memory budget is exhausted,
    /// the returned response has status 503.
    ///
    /// - Parameter threshold: The largest body size that is written immediately and needs no
    ///   reservation.
    func prepare(
        _ response: HTTPResponse,
        reservingAbove threshold: Int,
        isHTTP2: Bool,
        isTLS: Bool
    ) -> (response: HTTPResponse, hold: ResponseReservation?) {
        var response = response
        var hold: ResponseReservation?
        let bytes = response.source?.bufferedBytes ?? response.body.count
        if bytes > threshold {
            hold = context.service.reserveResponse(bytes, to: remoteAddress)
            if hold == nil { response = context.service.response(to: .overloaded) }
        }
        response.requestID = trace.id
        log(response, isHTTP2: isHTTP2, isTLS: isTLS)
        return (response, hold)
    }

    /// Logs a slow request without a response. Clients and proxies abandon the slowest requests.
    private func logIfAbandonedLate() {
        guard trace.durations().isSlow else { return }
        log(
            HTTPResponse(status: AccessRecord.abandonedStatus),
            isHTTP2: streamID != 0,
            isTLS: isTLS
        )
    }

    private func log(_ response: HTTPResponse, isHTTP2: Bool, isTLS: Bool) {
        guard let accessLog = context.service.accessLog else { return }
        accessLog(
            AccessRecord(
                id: trace.id,
                method: method,
                template: template,
                status: response.status,
                requestBodyBytes: requestBodyBytes,
                responseBodyBytes: response.bodyCount,
                durationNanoseconds: NIODeadline.now().uptimeNanoseconds
                    - start.uptimeNanoseconds,
                remoteAddress: remoteAddress,
                isHTTP2: isHTTP2,
                isTLS: isTLS,
                account: response.account ?? shared.withLock { $0.account },
                stages: trace.durations()
            )
        )
    }
}

extension LoopContext {
    /// Counts and logs a malformed or oversized request, and returns the response to it.
    func refuse(
        _ fault: HTTPFault,
        at template: String,
        from peer: IPAddress,
        isHTTP2: Bool,
        isTLS: Bool
    ) -> HTTPResponse {
        let response = service.response(to: fault, at: template)
        return refuse(
            .other,
            at: template,
            from: peer,
            with: response,
            isHTTP2: isHTTP2,
            isTLS: isTLS
        )
    }

    /// Counts and logs a request that the server answers itself, and adds an ID to the response.
    func refuse(
        _ method: HTTPMethod,
        at template: String,
        from address: IPAddress,
        with response: HTTPResponse,
        isHTTP2: Bool,
        isTLS: Bool
    ) -> HTTPResponse {
        let id = RequestID()
        bump(counters.responsesRefused)
        service.accessLog?(
            AccessRecord(
                id: id,
                method: method,
                template: template,
                status: response.status,
                requestBodyBytes: 0,
                responseBodyBytes: response.bodyCount,
                durationNanoseconds: 0,
                remoteAddress: address,
                isHTTP2: isHTTP2,
                isTLS: isTLS
            )
        )
        var response = response
        response.requestID = id
        return response
    }
}
