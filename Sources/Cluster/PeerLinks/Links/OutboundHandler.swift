import NIOCore
import NIOSSL
import NIOTLS

/// The channel handler for an outbound peer connection. It performs the handshake, after which the
/// connection only sends.
final class OutboundHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let link: Dialer
    private let number: UInt64
    private let tls: NIOSSLHandler
    private var reader = FrameReader(bodyBytesMax: Hello.bytesMax)
    private var deadline: Scheduled<Void>?
    private var isAccepted = false
    /// The first failure, which is the most informative.
    private var failure: LinkFailure?

    init(_ link: Dialer, _ number: UInt64, _ tls: NIOSSLHandler) {
        self.link = link
        self.number = number
        self.tls = tls
    }

    func channelActive(context: ChannelHandlerContext) {
        link.began(number, context.channel)
        let time = TimeAmount.milliseconds(link.context.settings.handshakeMilliseconds)
        deadline = context.eventLoop.assumeIsolated().scheduleTask(in: time) {
            self.fail(.timedOut, context)
        }
        context.fireChannelActive()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .handshakeCompleted = event as? TLSUserEvent {
            let own = link.context
            guard let peer = own.registry.peer(link.peer),
                PeerKey(of: tls.peerCertificate) == peer.key
            else { return fail(.keyMismatch, context) }
            let hello = Hello(
                version: own.version,
                cluster: own.cluster,
                from: own.node,
                to: link.peer,
                lane: link.lane,
                address: own.address
            )
            var bytes = context.channel.allocator.buffer(capacity: Hello.bytesMax)
            hello.frame.write(to: &bytes)
            context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
        }
        context.fireUserInboundEventTriggered(event)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard failure == nil else { return }
        reader.add(unwrapInboundIn(data))
        do {
            while let frame = try reader.next() { try take(frame, context) }
        } catch {
            fail(error, context)
        }
    }

    private func take(_ frame: Frame, _ context: ChannelHandlerContext) throws(LinkFailure) {
        if let refusal = Refusal(frame) { throw .refused(refusal) }
        guard frame.kind == .welcome, !isAccepted else {
            throw .malformed("expected a single handshake response")
        }
        isAccepted = true
        deadline?.cancel()
        link.opened(number, context.channel)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if isAccepted, context.channel.isWritable { link.pump() }
        context.fireChannelWritabilityChanged()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        fail(.unreachable(String(describing: error)), context)
    }

    func channelInactive(context: ChannelHandlerContext) {
        deadline?.cancel()
        link.failed(number, failure ?? .closed)
        context.fireChannelInactive()
    }

    private func fail(_ failure: LinkFailure, _ context: ChannelHandlerContext) {
        guard self.failure == nil else { return }
        self.failure = failure
        deadline?.cancel()
        context.close(promise: nil)
        // The failure is reported now because the TLS shutdown may be slow.
        link.failed(number, failure)
    }
}
