import NIOCore
import NIOTLS
import Primitives

/// A channel handler that waits for the TLS handshake and then replaces itself with the handler for
/// the negotiated protocol.
final class ALPNHandler: WheelEntry, ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let loop: LoopContext
    private let peer: IPAddress
    private let slot: ConnectionSlot
    private let due: Int
    var wheelPosition = WheelPosition()
    private var channelContext: ChannelHandlerContext?
    /// Plaintext that arrives before the protocol handler is installed.
    private var early: [ByteBuffer] = []

    init(context: LoopContext, peer: IPAddress, slot: ConnectionSlot) {
        loop = context
        self.peer = peer
        self.slot = slot
        due = context.wheel.tick + context.ticks(context.settings.headTimeoutMilliseconds) + 1
    }

    func handlerAdded(context: ChannelHandlerContext) {
        channelContext = context
        loop.wheel.schedule(self, at: due)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        channelContext = nil
        loop.wheel.remove(self)
    }

    func channelInactive(context: ChannelHandlerContext) {
        loop.wheel.remove(self)
        channelContext = nil
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        early.append(unwrapInboundIn(data))
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .some(.handshakeCompleted(let negotiated)) = event as? TLSUserEvent else {
            return context.fireUserInboundEventTriggered(event)
        }
        let pipeline = context.pipeline.syncOperations
        do {
            if negotiated == "h2" {
                try HTTP2Connection.install(in: pipeline, loop: loop, peer: peer, slot: slot)
            } else {
                let connection = HTTP1Connection(context: loop, peer: peer, slot: slot, isTLS: true)
                try pipeline.addHandler(connection)
            }
        } catch {
            return context.close(promise: nil)
        }
        for buffer in early { context.fireChannelRead(wrapInboundOut(buffer)) }
        early = []
        pipeline.removeHandler(self, promise: nil)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        bump(loop.counters.tlsFailures)
        context.close(promise: nil)
    }

    func wake(at tick: Int) -> Int? {
        guard channelContext != nil else { return nil }
        guard tick >= due else { return due }
        bump(loop.counters.timeouts)
        channelContext?.close(promise: nil)
        return channelContext == nil ? nil : tick + loop.ticks(1_000)
    }

    func terminate() {
        channelContext?.close(promise: nil)
    }
}
