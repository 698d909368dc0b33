import NIOCore
import NIOPosix
import NIOSSL
import NIOTLS
import Synchronization

/// The client side of the protocol with which a new node joins a cluster.
package enum JoinClient {
    /// A reply and the public key of the server that sent it.
    package typealias Answer = (reply: JoinReply, server: PeerKey)

    private static let connectTimeout = TimeAmount.seconds(5)
    /// The timeout is long because the cluster may be electing a leader.
    private static let responseTimeout = TimeAmount.seconds(60)
    /// The group is never shut down, because a slow DNS lookup can complete after its connection
    /// attempt has timed out.
    private static let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    /// Checks that a joining node is reachable, as it must be for all members. That node keeps its
    /// port open during the join (`JoinCluster`).
    ///
    /// - Returns: Nil if the node sent any join reply, or else the failure.
    package static func probe(
        at address: PeerAddress,
        of machine: PeerKey,
        with key: NodeKey
    ) async -> LinkFailure? {
        let emptyRequest = JoinRequest(
            secret: [UInt8](repeating: 0, count: JoinRequest.secretCount),
            address: address
        )
        do {
            _ = try await send(emptyRequest, at: address, of: machine, with: key)
            return nil
        } catch { return error as? LinkFailure ?? .unreachable("\(error)") }
    }

    /// Sends a join request to a member and returns its reply.
    ///
    /// - Parameter host: The member's public key. The token is sent only to a peer that holds this
    ///   key.
    package static func send(
        _ request: JoinRequest,
        at address: PeerAddress,
        of host: PeerKey,
        with key: NodeKey
    ) async throws -> JoinReply {
        try await exchange(at: address, with: key) { $0 == host ? request : nil }.reply
    }

    /// Sends a request that depends on the server's public key, and returns the reply and that key.
    ///
    /// - Parameter request: Returns the request for a server, or nil to reject the server's key.
    package static func exchange(
        at address: PeerAddress,
        with key: NodeKey,
        request: @escaping @Sendable (PeerKey) -> JoinRequest?
    ) async throws -> Answer {
        let tls = try PeerTLS(key, PeerCertificate.Validity())
        let response = group.next().makePromise(of: Answer.self)
        let connection = ClientBootstrap(group: group)
            .connectTimeout(connectTimeout)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let handler = try tls.dialer()
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.addHandler(handler)
                    try pipeline.addHandler(JoiningHandler(request, handler, response))
                }
            }
            .connect(host: address.host, port: Int(address.port))
        connection.whenFailure { response.fail(LinkFailure.unreachable(String(describing: $0))) }
        let result: Result<Answer, any Error>
        do { result = .success(try await response.futureResult.get()) } catch {
            result = .failure(error)
        }
        try? await connection.get().close()
        return try result.get()
    }

    /// Returns whether any program accepts connections at an address. Blocks the calling thread.
    package static func isListening(at address: PeerAddress) -> Bool {
        let connection = ClientBootstrap(group: group).connectTimeout(connectTimeout)
            .connect(host: address.host, port: Int(address.port))
        guard let channel = try? connection.wait() else { return false }
        channel.close(promise: nil)
        return true
    }

    private final class JoiningHandler: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundOut = ByteBuffer

        private let request: @Sendable (PeerKey) -> JoinRequest?
        private let tls: NIOSSLHandler
        private let response: EventLoopPromise<Answer>
        private var reader = FrameReader(bodyBytesMax: JoinReply.bytesMax)
        private var deadline: Scheduled<Void>?
        private var isDone = false

        init(
            _ request: @escaping @Sendable (PeerKey) -> JoinRequest?,
            _ tls: NIOSSLHandler,
            _ response: EventLoopPromise<Answer>
        ) {
            self.request = request
            self.tls = tls
            self.response = response
        }

        func channelActive(context: ChannelHandlerContext) {
            deadline = context.eventLoop.assumeIsolated().scheduleTask(in: responseTimeout) {
                self.end(.failure(.timedOut))
            }
            context.fireChannelActive()
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            if case .handshakeCompleted = event as? TLSUserEvent {
                guard let request = PeerKey(of: tls.peerCertificate).flatMap(request) else {
                    return end(.failure(.keyMismatch))
                }
                var bytes = context.channel.allocator.buffer(capacity: 128)
                request.frame(by: LinkProtocol.version).write(to: &bytes)
                context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
            }
            context.fireUserInboundEventTriggered(event)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            reader.add(unwrapInboundIn(data))
            do {
                guard let frame = try reader.next() else { return }
                let reply = try JoinReply(frame)
                reader.wipeRead()
                guard let server = PeerKey(of: tls.peerCertificate) else {
                    return end(.failure(.keyMismatch))
                }
                end(.success((reply, server)))
            } catch { end(.failure(error)) }
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            end(.failure(.unreachable(String(describing: error))))
        }

        func channelInactive(context: ChannelHandlerContext) {
            end(.failure(.closed))
            context.fireChannelInactive()
        }

        private func end(_ result: Result<Answer, LinkFailure>) {
            guard !isDone else { return }
            isDone = true
            deadline?.cancel()
            response.completeWith(result.mapError { $0 })
        }
    }
}
