import Configuration
package import Logging
import NIOCore
import NIOPosix
import NIOSSL
import Synchronization

/// An HTTP/1.1 and HTTP/2 server with optional TLS that limits every resource a client can consume.
///
/// Handlers run on event loops. A handler either responds immediately or keeps the `Responder` and
/// responds later from any thread. Call `start` once, and then `beginDrain` or `stop`.
package final class HTTPServer: Sendable {
    /// The address to which a listener is bound.
    package struct Address: Sendable, Equatable {
        package let host: String
        package let port: Int
        package let isTLS: Bool
    }

    private let service: ServiceCore
    private let listeners: [HTTPListener]
    private let certificates: TLSCertificates?
    private let group: MultiThreadedEventLoopGroup
    private let loops: Loops
    private let channels = Mutex<[any Channel]>([])

    /// Creates a server that is not yet listening.
    ///
    /// - Parameter errorBody: Returns the JSON body for a rejected request. The default is a Matrix
    ///   error.
    /// - Parameter usesPlainRetryResponse: Returns whether a route reports transient failures as a
    ///   plain-text 503 instead of a JSON error.
    /// - Parameter accessLog: Called on an event loop for every response, and for a slow request
    ///   that its client has abandoned. It must not block.
    /// - Throws: If the certificate cannot be used.
    package init(
        listeners: [HTTPListener],
        settings: HTTPSettings = HTTPSettings(),
        tls: TLSSettings? = nil,
        router: Router<HTTPRoute>,
        errorBody: @escaping @Sendable (HTTPFault) -> [UInt8] = { $0.matrixErrorBody },
        usesPlainRetryResponse: @escaping @Sendable (_ template: String) -> Bool = { _ in false },
        accessLog: (@Sendable (AccessRecord) -> Void)? = nil,
        logger: Logger
    ) throws {
        guard tls != nil || !listeners.contains(where: \.isTLS) else {
            throw TLSError(description: "a TLS listener requires a certificate")
        }
        certificates = try tls.map { try TLSCertificates($0) }
        var settings = settings
        settings.limits.connections = DescriptorLimit.connectionsMax(
            wanted: settings.limits.connectionsMax
        )
        service = ServiceCore(
            settings: settings,
            router: router,
            errorBody: errorBody,
            usesPlainRetryResponse: usesPlainRetryResponse,
            accessLog: accessLog,
            logger: logger
        )
        self.listeners = listeners
        group = MultiThreadedEventLoopGroup(numberOfThreads: settings.eventLoops)
        loops = Loops(group, service)
    }

    /// Binds all listeners and returns their addresses in the same order. If one fails, the server
    /// stops.
    package func start() async throws -> [Address] {
        try await loops.start()
        var addresses: [Address] = []
        do {
            for listener in listeners {
                let channel = try await bootstrap(isTLS: listener.isTLS)
                    .bind(host: listener.host, port: listener.port).get()
                channels.withLock { $0.append(channel) }
                let port = channel.localAddress?.port ?? listener.port
                addresses.append(
                    Address(host: listener.host, port: port, isTLS: listener.isTLS)
                )
            }
        } catch {
            await stop(withinMilliseconds: 0)
            throw error
        }
        return addresses
    }

    /// The bound address of the first listener, or nil before the server has started.
    var firstListener: (address: SocketAddress, isTLS: Bool)? {
        channels.withLock { $0.first?.localAddress }.map { ($0, listeners[0].isTLS) }
    }

    /// Replaces the initial router. Only the first call has an effect.
    package func serve(_ router: Router<HTTPRoute>) { service.serve(router) }

    /// Sends `response` to new requests for all routes except `templates`. Requests in flight
    /// continue. Only the first call has an effect.
    package func refuse(allBut templates: Set<String>, with response: HTTPResponse) {
        service.refuse(allBut: templates, with: response)
    }

    /// Reloads the certificate for new connections. If this fails, the previous certificate stays
    /// in use.
    package func reloadTLS() throws {
        try certificates?.reload()
    }

    /// The validity period of the current certificate, or nil without TLS.
    package var certificateDates: CertificateDates? { certificates?.dates }

    /// Closes each HTTP/1.1 connection after its next response. New connections are still accepted.
    package func endKeepAlive() { service.allowsKeepAlive.store(false, ordering: .relaxed) }

    /// Starts or ends a period with the effect of `endKeepAlive`.
    package func setKeepAlivePaused(_ isPaused: Bool) {
        service.isKeepAlivePaused.store(isPaused, ordering: .relaxed)
    }

    /// Stops listening, closes idle connections, and closes the others after their responses.
    package func beginDrain() {
        let wasDraining = service.draining.exchange(true, ordering: .sequentiallyConsistent)
        guard !wasDraining else { return }
        endKeepAlive()
        for channel in channels.withLock({ $0 }) { channel.close(promise: nil) }
        loops.forEach { context in
            context.batch { for entry in context.wheel.all { entry.drain() } }
        }
    }

    /// Drains the server, closes the connections that remain after `withinMilliseconds`, and stops
    /// the threads. The server cannot be restarted.
    package func stop(withinMilliseconds: Int) async {
        beginDrain()
        let deadline = NIODeadline.now() + .milliseconds(Int64(withinMilliseconds))
        while statistics.connectionsOpen > 0, NIODeadline.now() < deadline {
            try? await group.any().scheduleTask(in: .milliseconds(10)) {}.futureResult.get()
        }
        loops.forEach { context in
            context.batch { for entry in context.wheel.all { entry.terminate() } }
        }
        loops.stop()
        try? await group.shutdownGracefully()
    }

    /// The settings in effect, in which the open file limit has capped the connections.
    package var settings: HTTPSettings { service.settings }

    /// The limiter that admits the connections of all listeners.
    package var connectionLimiter: ConnectionLimiter { service.connectionLimiter }

    package var statistics: HTTPStatistics {
        var statistics = HTTPStatistics()
        for mailbox in loops.mailboxes { statistics.add(mailbox.counters) }
        statistics.connectionsRefused = service.connectionLimiter.refused
        statistics.bodyBytesInFlight = service.bodyBytesHeld
        statistics.responseBytesInFlight = service.responseBytesHeld
        return statistics
    }

    private func bootstrap(isTLS: Bool) -> ServerBootstrap {
        let certificates = isTLS ? self.certificates : nil
        let acceptor = Acceptor(service: service, loops: loops, certificates: certificates)
        return ServerBootstrap(group: group)
            .serverChannelOption(.backlog, value: Int32(service.settings.listenBacklog))
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                // Backs off for a second when file descriptors run out, instead of retrying in a
                // busy loop.
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptBackoffHandler())
                }
            }
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.maxMessagesPerRead, value: 1)
            .childChannelOption(.recvAllocator, value: ReceiveBuffers())
            .childChannelOption(
                .writeBufferWaterMark,
                value: ChannelOptions.Types.WriteBufferWaterMark(low: 32 * 1024, high: 96 * 1024)
            )
            // TLS closes both directions together. See `HTTP1Connection` for half-closed plain
            // connections.
            .childChannelOption(.allowRemoteHalfClosure, value: !isTLS)
            .childChannelInitializer { channel in acceptor.take(channel) }
    }
}
