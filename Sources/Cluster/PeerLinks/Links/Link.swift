import Glibc
import NIOCore
import NIOPosix
import Primitives

/// The configuration and callbacks that all links of a node share.
struct LinkContext: Sendable {
    let node: NodeID
    let cluster: ClusterID
    let version: UInt16
    let tls: PeerTLS
    let registry: PeerRegistry
    let settings: LinkSettings
    /// The advertised address of this node.
    let address: PeerAddress?
    let event: @Sendable (LinkEvent) -> Void
    let admit: PeerLinks.Admit
}

/// An outbound connection for one lane to one peer, which reconnects automatically.
///
/// The sender always dials. Each node of a pair therefore has its own connections, and simultaneous
/// dials need no tie-break.
final class Link: Sendable {
    let lane: PeerLane
    let sendQueue: SendQueue
    private let loop: any EventLoop
    private let dialer: NIOLoopBoundBox<Dialer>

    init(to peer: NodeID, _ lane: PeerLane, _ context: LinkContext, on loop: any EventLoop) {
        self.lane = lane
        self.loop = loop
        // Blobs are encrypted and therefore incompressible.
        let sendQueue = SendQueue(
            bytesMax: context.settings.waitingBytesMax(lane),
            compresses: lane != .blobs
        )
        self.sendQueue = sendQueue
        dialer = NIOLoopBoundBox.makeBoxSendingValue(
            Dialer(to: peer, lane, context, sendQueue, loop),
            eventLoop: loop
        )
        // Messages are queued from now on until the first connection is established.
        sendQueue.open()
        run { $0.dial() }
    }

    /// Wakes the event loop to send queued messages.
    func wake() { run { $0.pump() } }
    /// Skips the current backoff, because the peer is probably reachable.
    func retryNow() { run { $0.retryNow() } }
    /// Closes the link permanently.
    func end() {
        sendQueue.close()
        run { $0.end() }
    }

    private func run(_ body: @escaping @Sendable (Dialer) -> Void) {
        loop.execute { [dialer] in body(dialer.value) }
    }
}

extension LinkFailure {
    fileprivate init(connecting error: any Error) {
        let attempts = (error as? NIOConnectionError)?.connectionErrors.map(\.error) ?? [error]
        let isRefused = attempts.allSatisfy { ($0 as? IOError)?.errnoCode == ECONNREFUSED }
        self =
            isRefused && !attempts.isEmpty
            ? .connectionRefused : .unreachable(String(describing: error))
    }
}

/// The connection state machine of a `Link`, confined to its event loop.
final class Dialer {
    private enum State {
        /// Waiting for the next attempt. The task is nil if the peer's address is unknown.
        case waiting(Scheduled<Void>?)
        /// Connecting or performing the handshake. The value is nil until a channel exists.
        case dialing((any Channel)?)
        case open(any Channel, since: NIODeadline)
        case ended
    }

    /// The size of one write. Splitting a large message avoids holding three copies of it in
    /// memory.
    private static let pieceBytes = 256 << 10
    /// The number of writes after which the link yields to other work on the event loop.
    private static let piecesMax = 16

    let peer: NodeID
    let lane: PeerLane
    let context: LinkContext
    private let sendQueue: SendQueue
    private let loop: any EventLoop
    private var state = State.waiting(nil)
    private var attempt: UInt64 = 0
    private var failures = 0
    private var pending = ByteBuffer()

    init(
        to peer: NodeID,
        _ lane: PeerLane,
        _ context: LinkContext,
        _ sendQueue: SendQueue,
        _ loop: any EventLoop
    ) {
        self.peer = peer
        self.lane = lane
        self.context = context
        self.sendQueue = sendQueue
        self.loop = loop
    }

    func dial() {
        guard case .waiting = state else { return }
        guard let address = context.registry.address(of: peer) else {
            sendQueue.close()
            return
        }
        attempt += 1
        state = .dialing(nil)
        sendQueue.open()
        let (number, link) = (attempt, NIOLoopBound(self, eventLoop: loop))
        let tls = context.tls
        ClientBootstrap(group: loop)
            .connectTimeout(.milliseconds(context.settings.connectMilliseconds))
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.socketOption(.so_keepalive), value: 1)
            .channelOption(
                .tcpOption(NIOBSDSocket.Option(rawValue: TCP_USER_TIMEOUT)),
                value: context.settings.unacknowledgedMilliseconds
            )
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let handler = try tls.dialer()
                    try channel.pipeline.syncOperations.addHandler(handler)
                    try channel.pipeline.syncOperations.addHandler(
                        OutboundHandler(link.value, number, handler)
                    )
                }
            }
            .connect(host: address.host, port: Int(address.port))
            .whenFailure { error in
                link.value.failed(number, LinkFailure(connecting: error))
            }
    }

    /// Records that the TCP connection is established and the handshake is pending.
    func began(_ number: UInt64, _ channel: any Channel) {
        guard case .dialing = state, number == attempt else { return channel.close(promise: nil) }
        state = .dialing(channel)
    }

    /// Starts sending after the peer has accepted the handshake.
    func opened(_ number: UInt64, _ channel: any Channel) {
        guard case .dialing = state, number == attempt else { return }
        state = .open(channel, since: .now())
        context.event(.connected(peer, lane))
        pump()
    }

    func failed(_ number: UInt64, _ failure: LinkFailure) {
        guard number == attempt else { return }
        switch state {
        case .waiting, .ended: return
        case .dialing: failures += 1
        case .open(_, let since):
            // A connection that fails soon after it was established does not reset the backoff.
            let held = NIODeadline.now() - since
            let wasGood = held >= .milliseconds(Int64(context.settings.backoff.limit))
            failures = wasGood ? 1 : failures + 1
        }
        sendQueue.close()
        pending = ByteBuffer()
        state = .waiting(retry(after: backoff))
        context.event(.failed(peer, lane, failure))
    }

    /// The exponential backoff in milliseconds. Jitter prevents all nodes from reconnecting at the
    /// same time.
    private var backoff: Int64 {
        let longest = Int64(context.settings.backoff.delay(afterFailures: failures))
        return Int64.random(in: longest / 2...longest)
    }

    private func retry(after milliseconds: Int64) -> Scheduled<Void> {
        let link = NIOLoopBound(self, eventLoop: loop)
        return loop.scheduleTask(in: .milliseconds(milliseconds)) { link.value.dial() }
    }

    func retryNow() {
        guard case .waiting(let next) = state else { return }
        next?.cancel()
        dial()
    }

    func end() {
        switch state {
        case .waiting(let next): next?.cancel()
        case .dialing(let channel): channel?.close(promise: nil)
        case .open(let channel, _): channel.close(promise: nil)
        case .ended: break
        }
        state = .ended
        pending = ByteBuffer()
        // An attempt that had just started may have reopened the queue.
        sendQueue.close()
    }

    /// Sends queued messages while the channel is writable. Called when a message is queued and
    /// when the channel becomes writable.
    func pump() {
        for _ in 0..<Self.piecesMax {
            guard case .open(let channel, _) = state, channel.isWritable else { return }
            if pending.readableBytes == 0 {
                guard let taken = sendQueue.take(atLeast: Self.pieceBytes) else { return }
                if taken.isSecret {
                    sendSecret(taken.frames, on: channel)
                    continue
                }
                pending = taken.frames
            }
            let count = min(pending.readableBytes, Self.pieceBytes)
            guard let piece = pending.readSlice(length: count) else { return }
            channel.writeAndFlush(piece, promise: nil)
        }
        let link = NIOLoopBound(self, eventLoop: loop)
        loop.execute { link.value.pump() }
    }

    /// Sends frames that contain keys in one write, and wipes them after they have been encrypted
    /// and sent.
    private func sendSecret(_ bytes: ByteBuffer, on channel: any Channel) {
        channel.writeAndFlush(bytes).whenComplete { _ in bytes.wipeStorage() }
    }
}
