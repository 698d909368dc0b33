import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
package import Primitives
import Synchronization
import Platform

/// An HTTP client with SSRF protection. It resolves the host once, rejects private addresses,
/// connects to the checked address and never follows redirects.
///
/// A proxy also receives the checked address, because it could resolve the name differently. It
/// receives the name only if the administrator has configured or allowlisted exactly that host.
package final class EgressClient: Sendable {
    /// The address policy, limits and trust roots of the client.
    package struct Settings: Sendable {
        /// Returns whether a private address is allowed, including over plain HTTP.
        package var isAllowedPrivateAddress: @Sendable (IPAddress) -> Bool = { _ in false }
        /// Returns whether a public address is treated as private.
        package var isBlockedAddress: @Sendable (IPAddress) -> Bool = { _ in false }
        /// Whether a public address may be contacted over plain HTTP on port 80.
        package var allowsPublicPlainHTTP = false
        /// The number of DNS lookups that can run concurrently.
        package var resolverThreads = 4
        package var policy = EgressPolicy()
        /// The timeout for the entire request.
        package var timeoutMilliseconds = 8_000
        package var responseBytesMax = 64 << 10
        /// PEM certificates that replace the system's trust roots.
        package var authorities: [UInt8]?
        /// The client certificate and its private key for mutual TLS, in PEM format.
        package var identity: (certificate: [UInt8], privateKey: [UInt8])?
        /// A blocking function that returns all addresses of a host name.
        package var resolve: @Sendable (String) -> [IPAddress] = { EgressClient.lookUp($0) }
        package init() {}
    }

    package typealias Done = @Sendable (Result<EgressResponse, EgressFailure>) -> Void

    private let settings: Settings
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    /// The threads for DNS lookups, which block.
    private let resolverPool: WorkerPool
    /// A separate thread for names that were slow to resolve, so that they delay only each other.
    private let slowResolverPool = WorkerPool(name: "dns", threads: 1, waitingMax: 1_024)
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
    /// The TLS contexts, by whether they verify the host. They are created on first use because
    /// they load all system trust roots.
    private let tls = Mutex<[Bool: NIOSSLContext]>([:])
    private let idle = IdleConnections()
    private let isStopped = Mutex(false)

    package init(_ settings: Settings) {
        self.settings = settings
        resolverPool = WorkerPool(name: "dns", threads: settings.resolverThreads, waitingMax: 1_024)
    }

    private func context(verifiesHost: Bool) throws -> NIOSSLContext {
        try tls.withLock { tls in
            if let known = tls[verifiesHost] { return known }
            var configuration = TLSConfiguration.makeClientConfiguration()
            if !verifiesHost { configuration.certificateVerification = .noHostnameVerification }
            if let own = settings.authorities {
                configuration.trustRoots = .certificates(try NIOSSLCertificate.fromPEMBytes(own))
            }
            if let (certificate, key) = settings.identity {
                configuration.certificateChain = [
                    .certificate(try NIOSSLCertificate(bytes: certificate, format: .pem))
                ]
                configuration.privateKey = .privateKey(
                    try NIOSSLPrivateKey(bytes: key, format: .pem)
                )
            }
            let made = try NIOSSLContext(configuration: configuration)
            tls[verifiesHost] = made
            return made
        }
    }

    /// Stops the client's threads. Requests in flight fail.
    package func stop() {
        isStopped.withLock { $0 = true }
        resolverPool.stop()
        slowResolverPool.stop()
        group.shutdownGracefully { _ in }
    }

    /// Posts a JSON body that is safe to send twice. `done` is called once and must not block.
    package func post(_ body: [UInt8], to url: NetworkURL, _ done: @escaping Done) {
        var request = EgressRequest(.post(body, type: "application/json"), url)
        request.reusesConnection = true
        call(request, done)
    }

    /// Sends a request. Cancelling the task cancels the request.
    package func call(_ request: EgressRequest) async throws(EgressFailure) -> EgressResponse {
        let (results, continuation) = AsyncStream.makeStream(
            of: Result<EgressResponse, EgressFailure>.self
        )
        let trace = RequestTrace.beginSpan(.external)
        defer { trace?.endSpan() }
        let running = call(request) { _ = continuation.yield($0) }
        for await result in results { return try result.get() }
        running.cancel()
        throw .cancelled
    }

    /// Sends a request. `done` is called once and must not block.
    @discardableResult
    package func call(_ request: EgressRequest, _ done: @escaping Done) -> EgressCall {
        let call = EgressCall(done)
        guard settings.policy.allows(request.url.host) else {
            call.end(.failure(.notListed(host: request.url.host)))
            return call
        }
        let loop = group.next()
        let isTaken = isStopped.withLock { isStopped in
            if !isStopped { loop.execute { [self] in start(request, call, on: loop) } }
            return !isStopped
        }
        if !isTaken { call.end(.failure(.stopped)) }
        return call
    }

    /// Starts a request on its event loop. It uses a resolver thread only if a step would block.
    private func start(_ request: EgressRequest, _ call: EgressCall, on loop: any EventLoop) {
        guard !call.isFinished else { return }
        let url = request.url
        let timeout = TimeAmount.milliseconds(timeoutMilliseconds(of: request))
        let deadline = loop.scheduleRepeatedTask(initialDelay: timeout, delay: timeout) { _ in
            if !call.hasReceivedData.exchange(false, ordering: .relaxed) {
                call.end(.failure(.timedOut))
            }
        }
        call.whenFinished { deadline.cancel() }
        let verifiesHost = !tunnelsToAddress(url)
        do {
            let known = url.isSecure ? tls.withLockIfAvailable { $0[verifiesHost] } ?? nil : nil
            if known != nil || !url.isSecure,
                let routes = try routes(for: request, resolve: cachedAddresses)
            {
                return send(request, call, by: routes, known, on: loop)
            }
        } catch { return call.fail(error) }
        let isSlow = dnsCache.withLock { $0[ByteString(url.host)]?.wasSlow == true }
        let isTaken = (isSlow ? slowResolverPool : resolverPool).submit { [self] in
            guard !call.isFinished else { return }
            do {
                guard let routes = try routes(for: request, resolve: addresses) else {
                    throw EgressFailure.unknownHost
                }
                let tls = try url.isSecure ? context(verifiesHost: verifiesHost) : nil
                // This must be the last step on this thread, because the request may finish and
                // its loop may stop immediately.
                loop.execute { [self] in send(request, call, by: routes, tls, on: loop) }
            } catch { call.fail(error) }
        }
        if !isTaken { call.end(.failure(.stopped)) }
    }

    private func timeoutMilliseconds(of request: EgressRequest) -> Int64 {
        Int64(request.timeoutMilliseconds ?? settings.timeoutMilliseconds)
    }

    private func tunnelsToAddress(_ url: NetworkURL) -> Bool {
        IPAddress(url.host) != nil && settings.policy.proxy(for: url.host) != nil
    }

    /// Resolves and checks the host, and returns the routes to try. Returns nil if `resolve` does.
    private func routes(
        for request: EgressRequest,
        resolve: (String) -> [IPAddress]?
    ) throws -> [EgressRoute]? {
        let url = request.url
        func route(_ address: IPAddress, _ port: Int, target: String? = nil) -> EgressRoute {
            EgressRoute(
                isSecure: url.isSecure,
                authority: url.authority,
                address: address,
                port: port,
                proxyTarget: target.map { "\(HostAndPort.bracketed($0)):\(url.port)" }
            )
        }
        guard let found = resolve(url.host) else { return nil }
        let permitted = found.filter { permits($0, request) }
        let failure: EgressFailure = found.isEmpty ? .unknownHost : .notAllowed
        guard let proxy = settings.policy.proxy(for: url.host) else {
            guard !permitted.isEmpty else { throw failure }
            return permitted.prefix(Self.connectAttemptsMax).map { route($0, url.port) }
        }
        // Networks that require a proxy often have no DNS for public names.
        let passesChecks =
            found.isEmpty
            ? request.allowsPrivateAddress || permitsPublicAddress(url)
            : permitted.count == found.count
        let target: String
        if passesChecks, request.isHostConfigured || settings.policy.names(url.host) {
            target = url.host
        } else {
            // It is unknown whether the proxy has IPv6.
            guard let address = permitted.first(where: \.isIPv4) ?? permitted.first else {
                throw failure
            }
            target = address.description
        }
        guard let proxies = resolve(proxy.host)?.prefix(Self.connectAttemptsMax) else { return nil }
        guard !proxies.isEmpty else {
            throw EgressFailure.unreachable("the host name of the proxy cannot be resolved")
        }
        return proxies.map { route($0, proxy.port, target: target) }
    }

    private func cachedAddresses(of host: String) -> [IPAddress]? {
        dnsCache.withLock { $0[ByteString(host)].flatMap { $0.until > .now ? $0.addresses : nil } }
    }

    /// Resolves a host, caching the result for a minute because many devices share one push
    /// gateway. Each request checks the addresses again. This function blocks.
    private func addresses(of host: String) -> [IPAddress] {
        if let cached = cachedAddresses(of: host) { return cached }
        let begun = MonotonicTime.now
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

    private func permits(_ address: IPAddress, _ request: EgressRequest) -> Bool {
        request.allowsPrivateAddress || settings.isAllowedPrivateAddress(address)
            || address.isPublic && !settings.isBlockedAddress(address)
                && permitsPublicAddress(request.url)
    }

    /// A public address requires TLS and either port 443 or an unprivileged port, unless the
    /// settings allow plain HTTP on port 80.
    private func permitsPublicAddress(_ url: NetworkURL) -> Bool {
        url.isSecure
            ? url.port == 443 || url.port >= 1_024
            : url.port == 80 && settings.allowsPublicPlainHTTP
    }

    /// Sends the request on an idle connection, or otherwise on a new one.
    private func send(
        _ request: EgressRequest,
        _ call: EgressCall,
        by routes: [EgressRoute],
        _ tls: NIOSSLContext?,
        on loop: any EventLoop
    ) {
        let bytesMax = request.responseBytesMax ?? settings.responseBytesMax
        let open: @Sendable () -> Void = { [self] in
            let attempt = EgressAttempt(request, call, responseBytesMax: bytesMax)
            connect(by: routes[...], attempt, tls, on: loop)
        }
        for route in routes where request.reusesConnection {
            guard let channel = idle.take(route) else { continue }
            let attempt = EgressAttempt(request, call, responseBytesMax: bytesMax, retry: open)
            return EgressConnection.send(attempt, on: channel)
        }
        open()
    }

    /// Tries the routes in order and sends the request on the first that accepts a connection.
    private func connect(
        by routes: ArraySlice<EgressRoute>,
        _ attempt: EgressAttempt,
        _ tls: NIOSSLContext?,
        on loop: any EventLoop
    ) {
        guard let route = routes.first, !attempt.call.isFinished else { return }
        let target: SocketAddress
        do {
            target = try SocketAddress(ipAddress: route.address.description, port: route.port)
        } catch { return attempt.call.fail(error) }
        let timeout = timeoutMilliseconds(of: attempt.request) / Int64(routes.count)
        let connection = ClientBootstrap(group: loop)
            .connectTimeout(.milliseconds(timeout))
            .channelInitializer { [self] channel in
                channel.eventLoop.makeCompletedFuture { try prepare(channel, route, attempt, tls) }
            }
            .connect(to: target)
        connection.whenFailure { [self] error in
            if routes.count > 1 { return connect(by: routes.dropFirst(), attempt, tls, on: loop) }
            let prefix = route.proxyTarget == nil ? "" : "cannot connect to the proxy: "
            let reason = (error as? IOError).map { String(cString: strerror($0.errnoCode)) }
            attempt.call.end(.failure(.unreachable(prefix + (reason ?? "\(error)"))))
        }
        connection.whenSuccess { channel in
            guard route.isSecure, route.proxyTarget != nil else {
                return EgressConnection.send(attempt, on: channel)
            }
            // The request may time out before the tunnel is open.
            attempt.call.whenFinished {
                if !attempt.isReleased.load(ordering: .acquiring) { channel.close(promise: nil) }
            }
        }
    }

    /// Adds the handlers of a new connection. A tunnel sends the request once it is open.
    private func prepare(
        _ channel: any Channel,
        _ route: EgressRoute,
        _ attempt: EgressAttempt,
        _ tls: NIOSSLContext?
    ) throws {
        let url = attempt.request.url
        let authorization = settings.policy.proxy?.authorization
        let address = tunnelsToAddress(url) ? IPAddress(url.host) : nil
        let addHandlers: () throws -> Void = { [idle] in
            let pipeline = channel.pipeline.syncOperations
            if let tls, let address {
                try pipeline.addHandler(NIOSSLClientHandler.verifying(address: address, with: tls))
            } else if let tls {
                try pipeline.addHandler(NIOSSLClientHandler.verifying(url.host, with: tls))
            }
            try pipeline.addHTTPClientHandlers()
            try pipeline.addHandler(
                EgressConnection(route, proxyAuthorization: authorization, idle: idle)
            )
        }
        guard route.isSecure, let target = route.proxyTarget else { return try addHandlers() }
        let tunnel = ProxyTunnel(to: target, authorization: authorization, attempt.call) {
            do { try addHandlers() } catch { return attempt.call.fail(error) }
            EgressConnection.send(attempt, on: channel)
        }
        try channel.pipeline.syncOperations.addHandler(tunnel)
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
