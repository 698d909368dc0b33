import NIOCore
import NIOPosix
import NIOSSL
import NIOTLS
import Synchronization

/// The client side of the protocol with which a new node joins a cluster.
package enum JoinClient {
    private static let connectTimeout = TimeAmount.seconds(5)
    /// The timeout is long because the cluster may be electing a leader.
    private static let responseTimeout = TimeAmount.seconds(60)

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
        let tls = try PeerTLS(key, PeerCertificate.Validity())
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let response = group.next().makePromise(of: JoinReply.self)
        let connection = ClientBootstrap(group: group)
            .connectTimeout(connectTimeout)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let handler = try tls.dialer()
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.addHandler(handler)
                    try pipeline.addHandler(JoiningHandler(request, host, handler, response))
                }
            }
            .connect(host: address.host, port: Int(address.port))
        connection.whenFailure { response.fail(LinkFailure.unreachable(String(describing: $0))) }
        let result: Result<JoinReply, any Error>
        do { result = .success(try await response.futureResult.get()) } catch {
            result = .failure(error)
        }
        try? await connection.get().close()
        try? await group.shutdownGracefully()
        return try result.get()
    }

    private final class JoiningHandler: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundOut = ByteBuffer

        private let request: JoinRequest
        private let host: PeerKey
        private let tls: NIOSSLHandler
        private let response: EventLoopPromise<JoinReply>
        private var reader = FrameReader(bodyBytesMax: JoinReply.bytesMax)
        private var deadline: Scheduled<Void>?
        private var isDone = false

        init(
            _ request: JoinRequest,
            _ host: PeerKey,
            _ tls: NIOSSLHandler,
            _ response: EventLoopPromise<JoinReply>
        ) {
            self.request = request
            self.host = host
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
                guard PeerKey(of: tls.peerCertificate) == host else {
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
                end(.success(reply))
            } catch { end(.failure(error)) }
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            end(.failure(.unreachable(String(describing: error))))
        }

        func channelInactive(context: ChannelHandlerContext) {
            end(.failure(.closed))
            context.fireChannelInactive()
        }

        private func end(_ result: Result<JoinReply, LinkFailure>) {
            guard !isDone else { return }
            isDone = true
            deadline?.cancel()
            response.completeWith(result.mapError { $0 })
        }
    }
}
