import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
package import Primitives
import Synchronization
import Platform

/// An error of an outbound request.
package enum EgressFailure: Error, Hashable, Sendable {
    /// The host resolves to no permitted address.
    case notAllowed
    case unknownHost
    case unreachable(String)
    /// The response was not complete within the timeout.
    case timedOut
    /// The response exceeds the size limit.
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

/// The status and body of a response to an outbound request.
package struct EgressResponse: Hashable, Sendable {
    package let status: Int
    package let body: [UInt8]
}

/// An outbound HTTP request.
package struct EgressRequest: Sendable {
    /// The request method and, for POST, its body.
    package enum Method: Sendable {
        case get
        /// A POST request with a body and its content type.
        case post([UInt8], type: String)
    }

    package let url: EgressURL
    package let method: Method
    package var headers: [(name: String, value: String)] = []
    /// Whether private addresses and plain HTTP are allowed. Set this only for a host that the
    /// administrator configured.
    package var allowsPrivateAddress = false
    /// Receives the body of a 200 response in chunks, instead of buffering it. The request then
    /// continues as long as data arrives within each timeout interval.
    package var onBodyChunk: (@Sendable ([UInt8]) -> Void)?
    /// Called once the request has been sent. A failure before that has had no effect on the remote
    /// server.
    package var whenSent: (@Sendable () -> Void)?

    package init(_ method: Method, _ url: EgressURL) {
        self.method = method
        self.url = url
    }
}

/// An HTTP client with SSRF protection. It resolves the host once, rejects private addresses,
/// connects to the checked address and never follows redirects.
package final class EgressClient: Sendable {
    /// The address policy, limits and trust roots of the client.
    package struct Settings: Sendable {
        /// Returns whether a private address is allowed, including over plain HTTP.
        package var isAllowedPrivateAddress: @Sendable (IPAddress) -> Bool = { _ in false }
        /// The timeout for the entire request.
        package var timeoutMilliseconds = 8_000
        package var responseBytesMax = 64 << 10
        /// PEM certificates that replace the system's trust roots.
        package var authorities: [UInt8]?
        /// A blocking function that returns all addresses of a host name.
        package var resolve: @Sendable (String) -> [IPAddress] = { EgressClient.lookUp($0) }
        package init() {}
    }

    package typealias Done = @Sendable (Result<EgressResponse, EgressFailure>) -> Void

    private let settings: Settings
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    /// The threads for DNS lookups, which block.
    private let resolverPool = WorkerPool(threads: 4, waitingMax: 1_024)
    /// A separate thread for names that were slow to resolve, so that they delay only each other.
    private let slowResolverPool = WorkerPool(threads: 1, waitingMax: 1_024)
    private let dnsCache = Mutex<[ByteString: DNSCacheEntry]>([:])

    private struct DNSCacheEntry {
        var addresses: [IPAddress]
        var until: MonotonicTime
        var wasSlow: Bool
    }
    private static let dnsCacheMilliseconds: UInt64 = 60_000
    private static let slowMilliseconds: UInt64 = 1_000
    private static let dnsCacheEntriesMax = 4_096
    /// The maximum number of addresses to try for one host.
    private static let connectAttemptsMax = 4
    /// The TLS context. It is created on first use because it loads all system trust roots.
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

    /// Stops the client's threads. Requests in flight fail.
    package func stop() {
        resolverPool.stop()
        slowResolverPool.stop()
        group.shutdownGracefully { _ in }
    }

    /// Posts a JSON body. `done` is called once and must not block.
    package func post(_ body: [UInt8], to url: EgressURL, _ done: @escaping Done) {
        call(EgressRequest(.post(body, type: "application/json"), url), done)
    }

    package func call(_ request: EgressRequest) async throws(EgressFailure) -> EgressResponse {
        try await withCheckedContinuation { continuation in
            call(request) { continuation.resume(returning: $0) }
        }.get()
    }

    /// Sends a request. `done` is called once and must not block.
    package func call(_ request: EgressRequest, _ done: @escaping Done) {
        let url = request.url
        let call = EgressCall(done)
        let loop = group.next()
        let timeout = TimeAmount.milliseconds(Int64(settings.timeoutMilliseconds))
        let deadline = loop.scheduleRepeatedTask(initialDelay: timeout, delay: timeout) { _ in
            if !call.hasReceivedData.exchange(false, ordering: .relaxed) {
                call.end(.failure(.timedOut))
            }
        }
        call.whenFinished { deadline.cancel() }
        let isSlow = dnsCache.withLock { $0[ByteString(url.host)]?.wasSlow == true }
        let isTaken = (isSlow ? slowResolverPool : resolverPool).submit { [self] in
            guard !call.isFinished else { return }
            let addresses = addresses(of: url.host)
            guard !addresses.isEmpty else { return call.end(.failure(.unknownHost)) }
            let permitted = addresses.filter { permits($0, request) }
            guard !permitted.isEmpty else { return call.end(.failure(.notAllowed)) }
            let tls: NIOSSLContext?
            do { tls = url.isSecure ? try context() : nil } catch {
                return call.end(.failure(.unreachable(String(describing: error))))
            }
            // This must be the last step on this thread, because the request may finish and its
            // loop may stop immediately.
            loop.execute { [self] in
                connect(to: permitted.prefix(Self.connectAttemptsMax), request, call, tls, on: loop)
            }
        }
        if !isTaken { call.end(.failure(.stopped)) }
    }

    /// Resolves a host, caching the result for a minute because many devices share one push
    /// gateway. Each request checks the addresses again.
    private func addresses(of host: String) -> [IPAddress] {
        let begun = MonotonicTime.now
        let cached = dnsCache.withLock { dnsCache in
            dnsCache[ByteString(host)].flatMap { $0.until > begun ? $0.addresses : nil }
        }
        if let cached { return cached }
        let addresses = settings.resolve(host)
        let now = MonotonicTime.now
        dnsCache.withLock { dnsCache in
            if dnsCache.count >= Self.dnsCacheEntriesMax { dnsCache.removeAll() }
            dnsCache[ByteString(host)] = DNSCacheEntry(
                addresses: addresses,
                until: now.adding(milliseconds: Self.dnsCacheMilliseconds),
                wasSlow: now.milliseconds(since: begun) > Self.slowMilliseconds
            )
        }
        return addresses
    }

    /// Returns whether the request may use an address. A public address requires TLS and either
    /// port 443 or an unprivileged port.
    private func permits(_ address: IPAddress, _ request: EgressRequest) -> Bool {
        if request.allowsPrivateAddress || settings.isAllowedPrivateAddress(address) { return true }
        let url = request.url
        return address.isPublic && url.isSecure && (url.port == 443 || url.port >= 1_024)
    }

    /// Tries the addresses in order and sends the request to the first that accepts a connection.
    private func connect(
        to addresses: ArraySlice<IPAddress>,
        _ request: EgressRequest,
        _ call: EgressCall,
        _ tls: NIOSSLContext?,
        on loop: any EventLoop
    ) {
        guard let address = addresses.first else { return }
        let url = request.url
        let bytesMax = settings.responseBytesMax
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
                        try pipeline.addHandler(NIOSSLClientHandler.verifying(url.host, with: tls))
                    }
                    try pipeline.addHTTPClientHandlers()
                    try pipeline.addHandler(
                        EgressRequestHandler(request, call, responseBytesMax: bytesMax)
                    )
                }
            }
            .connect(to: target)
        connection.whenFailure { [self] error in
            if addresses.count == 1 || call.isFinished {
                call.end(.failure(.unreachable(String(describing: error))))
            } else {
                connect(to: addresses.dropFirst(), request, call, tls, on: loop)
            }
        }
        connection.whenSuccess { channel in call.whenFinished { channel.close(promise: nil) } }
    }

    /// Resolves a host name with `getaddrinfo`.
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

/// The completion state of one request. Only the first result is delivered.
private final class EgressCall: Sendable {
    private struct State {
        var done: EgressClient.Done?
        /// The actions to run when the request finishes.
        var cleanups: [@Sendable () -> Void] = []
    }

    private let state: Mutex<State>
    /// Whether a chunk has been delivered since the last timeout check.
    let hasReceivedData = Atomic(false)

    init(_ done: @escaping EgressClient.Done) { state = Mutex(State(done: done)) }

    var isFinished: Bool { state.withLock { $0.done == nil } }

    func end(_ result: Result<EgressResponse, EgressFailure>) {
        let ended = state.withLock { state -> State in
            defer { state = State() }
            return state
        }
        ended.done?(result)
        for body in ended.cleanups { body() }
    }

    /// Runs `body` when the request finishes, or immediately if it already has.
    func whenFinished(_ body: @escaping @Sendable () -> Void) {
        let isFinished = state.withLock { state in
            if state.done != nil { state.cleanups.append(body) }
            return state.done == nil
        }
        if isFinished { body() }
    }
}

/// A channel handler that sends one request when the connection becomes active, and collects the
/// response.
private final class EgressRequestHandler: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundOut = HTTPClientRequestPart

    private let request: EgressRequest
    private let call: EgressCall
    private let responseBytesMax: Int
    private var status = 0
    private var received = 0
    private var body: [UInt8] = []

    init(_ request: EgressRequest, _ call: EgressCall, responseBytesMax: Int) {
        self.request = request
        self.call = call
        self.responseBytesMax = responseBytesMax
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
            guard received <= responseBytesMax else { return call.end(.failure(.tooLarge)) }
            if status == 200, let onBodyChunk = request.onBodyChunk {
                call.hasReceivedData.store(true, ordering: .relaxed)
                onBodyChunk(Array(part.readableBytesView))
            } else {
                body += part.readableBytesView
            }
        case .end: call.end(.success(EgressResponse(status: status, body: body)))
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
