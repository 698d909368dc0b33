import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
package import Primitives
import Synchronization
import Platform

/// Why nothing came of a call.
package enum EgressFailure: Error, Hashable, Sendable {
    /// The name stands for no address, or for none that may be called.
    case notAllowed
    case unknownHost
    case unreachable(String)
    /// No whole answer in time.
    case timedOut
    /// The answer is longer than any that makes sense.
    case tooLarge
    case stopped
}

extension EgressFailure: CustomStringConvertible {
    package var description: String {
        switch self {
        case .notAllowed: "the host has no permitted address"
        case .unknownHost: "the host name cannot be resolved"
        case .unreachable(let reason): reason
        case .timedOut: "the request timed out"
        case .tooLarge: "the response is too large"
        case .stopped: "the node is shutting down"
        }
    }
}

package struct EgressAnswer: Hashable, Sendable {
    package let status: Int
    package let body: [UInt8]
}

/// What is asked of a web server.
package struct EgressRequest: Sendable {
    package enum Method: Sendable {
        case get
        /// With a body of this type.
        case post([UInt8], type: String)
    }

    package let url: EgressURL
    package let method: Method
    package var headers: [(name: String, value: String)] = []
    /// Whoever runs this server named the host: it may be inside, also without TLS.
    package var mayBeInside = false
    /// Takes the body of an answer with 200 as it comes, which is then not kept. Such a call lasts as long as the other
    /// side says something within each time-out.
    package var hear: (@Sendable ([UInt8]) -> Void)?
    /// Called once the request has left: what fails before that has done nothing there.
    package var whenSent: (@Sendable () -> Void)?

    package init(_ method: Method, _ url: EgressURL) {
        self.method = method
        self.url = url
    }
}

/// Calls web servers that users name, and cannot be led inside by them: the name is resolved here, each address is
/// judged, and the one that passed is called, whatever the name stands for by then. Redirects are answers like
/// others: nobody follows them.
package final class EgressClient: Sendable {
    package struct Settings: Sendable {
        /// Whether an address that is not on the Internet may be called all the same, also without TLS.
        package var isAllowedInside: @Sendable (IPAddress) -> Bool = { _ in false }
        /// For the whole call.
        package var timeoutMilliseconds = 8_000
        package var answerBytesMax = 64 << 10
        /// Certificates as PEM that are trusted in the place of the system's.
        package var authorities: [UInt8]?
        /// All addresses of a name. Blocks.
        package var resolve: @Sendable (String) -> [IPAddress] = { EgressClient.lookUp($0) }
        package init() {}
    }

    package typealias Done = @Sendable (Result<EgressAnswer, EgressFailure>) -> Void

    private let settings: Settings
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    /// Names are looked up by functions that block.
    private let names = WorkerPool(threads: 4, waitingMax: 1_024)
    /// Those that took long before: they hold up each other only.
    private let slowNames = WorkerPool(threads: 1, waitingMax: 1_024)
    private let known = Mutex<[ByteString: Known]>([:])

    private struct Known {
        var addresses: [IPAddress]
        var until: MonotonicTime
        var wasSlow: Bool
    }
    private static let knownMilliseconds: UInt64 = 60_000
    private static let slowMilliseconds: UInt64 = 1_000
    private static let knownMax = 4_096
    /// Of the addresses of a name.
    private static let triedMax = 4
    /// Made for the first call: it holds all that the system trusts.
    private let tls = Mutex<NIOSSLContext?>(nil)

    package init(_ settings: Settings) { self.settings = settings }

    private func context() throws -> NIOSSLContext {
        try tls.withLock { tls in
            if let tls { return tls }
            var configuration = TLSConfiguration.makeClientConfiguration()
            if let own = settings.authorities {
                configuration.trustRoots = .certificates(try NIOSSLCertificate.fromPEMBytes(own))
            }
            let made = try NIOSSLContext(configuration: configuration)
            tls = made
            return made
        }
    }

    /// Ends its threads; calls under way fail.
    package func stop() {
        names.stop()
        slowNames.stop()
        group.shutdownGracefully { _ in }
    }

    /// Calls back once, from a thread that must not be held up.
    package func post(_ body: [UInt8], to url: EgressURL, _ done: @escaping Done) {
        call(EgressRequest(.post(body, type: "application/json"), url), done)
    }

    package func call(_ request: EgressRequest) async throws(EgressFailure) -> EgressAnswer {
        try await withCheckedContinuation { continuation in
            call(request) { continuation.resume(returning: $0) }
        }.get()
    }

    /// Calls back once, from a thread that must not be held up.
    package func call(_ request: EgressRequest, _ done: @escaping Done) {
        let url = request.url
        let call = EgressCall(done)
        let loop = group.next()
        let patience = TimeAmount.milliseconds(Int64(settings.timeoutMilliseconds))
        let deadline = loop.scheduleRepeatedTask(initialDelay: patience, delay: patience) { _ in
            if !call.wasHeard.exchange(false, ordering: .relaxed) { call.end(.failure(.timedOut)) }
        }
        call.whenOver { deadline.cancel() }
        let isSlow = known.withLock { $0[ByteString(url.host)]?.wasSlow == true }
        let isTaken = (isSlow ? slowNames : names).submit { [self] in
            guard !call.isOver else { return }
            let addresses = addresses(of: url.host)
            guard !addresses.isEmpty else { return call.end(.failure(.unknownHost)) }
            let permitted = addresses.filter { permits($0, request) }
            guard !permitted.isEmpty else { return call.end(.failure(.notAllowed)) }
            let tls: NIOSSLContext?
            do { tls = url.isSecure ? try context() : nil } catch {
                return call.end(.failure(.unreachable(String(describing: error))))
            }
            // The last that this thread does: the call may be over at once, and its loop stopped.
            loop.execute { [self] in
                connect(to: permitted.prefix(Self.triedMax), request, call, tls, on: loop)
            }
        }
        if !isTaken { call.end(.failure(.stopped)) }
    }

    /// As they were a minute ago at most: many phones have one gateway. Each call judges them anew.
    private func addresses(of host: String) -> [IPAddress] {
        let begun = MonotonicTime.now
        let kept = known.withLock { known in
            known[ByteString(host)].flatMap { $0.until > begun ? $0.addresses : nil }
        }
        if let kept { return kept }
        let addresses = settings.resolve(host)
        let now = MonotonicTime.now
        known.withLock { known in
            if known.count >= Self.knownMax { known.removeAll() }
            known[ByteString(host)] = Known(
                addresses: addresses,
                until: now.adding(milliseconds: Self.knownMilliseconds),
                wasSlow: now.milliseconds(since: begun) > Self.slowMilliseconds
            )
        }
        return addresses
    }

    /// On the Internet only over TLS, and to no port of another service.
    private func permits(_ address: IPAddress, _ request: EgressRequest) -> Bool {
        if request.mayBeInside || settings.isAllowedInside(address) { return true }
        let url = request.url
        return address.isPublic && url.isSecure && (url.port == 443 || url.port >= 1_024)
    }

    /// A name may stand for addresses where nobody listens: the first that answers is asked.
    private func connect(
        to addresses: ArraySlice<IPAddress>,
        _ request: EgressRequest,
        _ call: EgressCall,
        _ tls: NIOSSLContext?,
        on loop: any EventLoop
    ) {
        guard let address = addresses.first else { return }
        let url = request.url
        let bytesMax = settings.answerBytesMax
        let target: SocketAddress
        do {
            target = try SocketAddress(ipAddress: address.description, port: url.port)
        } catch { return call.end(.failure(.unreachable(String(describing: error)))) }
        let connection = ClientBootstrap(group: loop)
            .connectTimeout(.milliseconds(Int64(settings.timeoutMilliseconds / addresses.count)))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    if let tls {
                        try pipeline.addHandler(NIOSSLClientHandler.calling(url.host, with: tls))
                    }
                    try pipeline.addHTTPClientHandlers()
                    try pipeline.addHandler(
                        AskingHandler(request, call, answerBytesMax: bytesMax)
                    )
                }
            }
            .connect(to: target)
        connection.whenFailure { [self] error in
            if addresses.count == 1 || call.isOver {
                call.end(.failure(.unreachable(String(describing: error))))
            } else {
                connect(to: addresses.dropFirst(), request, call, tls, on: loop)
            }
        }
        connection.whenSuccess { channel in call.whenOver { channel.close(promise: nil) } }
    }

    /// What the system knows of a name.
    private static func lookUp(_ host: String) -> [IPAddress] {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var first: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, &hints, &first) == 0, let first else { return [] }
        defer { freeaddrinfo(first) }
        var found: [IPAddress] = []
        var next: UnsafeMutablePointer<addrinfo>? = first
        while let entry = next?.pointee {
            var buffer = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            let named = getnameinfo(
                entry.ai_addr,
                entry.ai_addrlen,
                &buffer,
                socklen_t(buffer.count),
                nil,
                0,
                NI_NUMERICHOST
            )
            let text = buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
            if named == 0, let address = IPAddress(String(decoding: text, as: UTF8.self)) {
                found.append(address)
            }
            next = entry.ai_next
        }
        return found
    }
}

/// A call from its beginning to its one answer, whoever comes first with it.
private final class EgressCall: Sendable {
    private struct State {
        var done: EgressClient.Done?
        /// What is to be cleared away.
        var rest: [@Sendable () -> Void] = []
    }

    private let state: Mutex<State>
    /// Whether a piece was passed on since somebody last looked.
    let wasHeard = Atomic(false)

    init(_ done: @escaping EgressClient.Done) { state = Mutex(State(done: done)) }

    var isOver: Bool { state.withLock { $0.done == nil } }

    func end(_ result: Result<EgressAnswer, EgressFailure>) {
        let ended = state.withLock { state -> State in
            defer { state = State() }
            return state
        }
        ended.done?(result)
        for body in ended.rest { body() }
    }

    /// Runs `body` once the call is over, at once if it is.
    func whenOver(_ body: @escaping @Sendable () -> Void) {
        let isOver = state.withLock { state in
            if state.done != nil { state.rest.append(body) }
            return state.done == nil
        }
        if isOver { body() }
    }
}

/// Sends one request as soon as the connection stands, and gathers the answer.
private final class AskingHandler: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundOut = HTTPClientRequestPart

    private let request: EgressRequest
    private let call: EgressCall
    private let answerBytesMax: Int
    private var status = 0
    private var received = 0
    private var body: [UInt8] = []

    init(_ request: EgressRequest, _ call: EgressCall, answerBytesMax: Int) {
        self.request = request
        self.call = call
        self.answerBytesMax = answerBytesMax
    }

    func channelActive(context: ChannelHandlerContext) {
        var head = HTTPRequestHead(version: .http1_1, method: .GET, uri: request.url.path)
        head.headers = [
            "Host": request.url.authority, "User-Agent": "Warbler", "Connection": "close",
        ]
        for (name, value) in request.headers { head.headers.add(name: name, value: value) }
        if case .post(let content, let type) = request.method {
            head.method = .POST
            head.headers.add(name: "Content-Type", value: type)
            head.headers.add(name: "Content-Length", value: String(content.count))
            context.write(wrapOutboundOut(.head(head)), promise: nil)
            let bytes = context.channel.allocator.buffer(bytes: content)
            context.write(wrapOutboundOut(.body(.byteBuffer(bytes))), promise: nil)
        } else {
            context.write(wrapOutboundOut(.head(head)), promise: nil)
        }
        context.writeAndFlush(wrapOutboundOut(.end(nil))).whenSuccess { [request] in
            request.whenSent?()
        }
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): status = Int(head.status.code)
        case .body(let part):
            received += part.readableBytes
            guard received <= answerBytesMax else { return call.end(.failure(.tooLarge)) }
            if status == 200, let hear = request.hear {
                call.wasHeard.store(true, ordering: .relaxed)
                hear(Array(part.readableBytesView))
            } else {
                body += part.readableBytesView
            }
        case .end: call.end(.success(EgressAnswer(status: status, body: body)))
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        call.end(.failure(.unreachable(String(describing: error))))
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        call.end(.failure(.unreachable("the connection was closed")))
        context.fireChannelInactive()
    }
}
