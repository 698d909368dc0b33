import Encryption
import NIOCore
import NIOSSL
import NIOTLS
import Partitions
import Primitives

/// The channel handler for an inbound peer connection. It authenticates the peer and then only
/// receives messages.
final class InboundHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum State {
        case pendingHandshake
        case authenticated(Peer, number: UInt64)
        /// The cluster is deciding on the peer's join request.
        case candidate
        /// The connection is closing, and further input is ignored.
        case disconnect
    }

    /// The timeout is long because the cluster may have to elect a leader first.
    private static let admissionTimeout = TimeAmount.seconds(30)

    private let context: LinkContext
    private let tls: NIOSSLHandler
    private let receive: @Sendable (PeerMessage, _ from: NodeID, PeerArrival) -> Void
    private let onHandshake: @Sendable (NodeID) -> Void
    private var reader = FrameReader(bodyBytesMax: Hello.bytesMax)
    private var deadline: Scheduled<Void>?
    private var state = State.pendingHandshake
    /// The ID of this connection in the registry's list of pending handshakes.
    private let pendingHandshake: UInt64
    /// The last message read, which is retained until it is known whether another arrived with it.
    private var last: (message: PeerMessage, from: NodeID, arrival: PeerArrival)?

    init(
        _ context: LinkContext,
        _ tls: NIOSSLHandler,
        pendingHandshake: UInt64,
        receive: @escaping @Sendable (PeerMessage, _ from: NodeID, PeerArrival) -> Void,
        onHandshake: @escaping @Sendable (NodeID) -> Void
    ) {
        self.context = context
        self.tls = tls
        self.pendingHandshake = pendingHandshake
        self.receive = receive
        self.onHandshake = onHandshake
    }

    func channelActive(context channel: ChannelHandlerContext) {
        let time = TimeAmount.milliseconds(context.settings.handshakeMilliseconds)
        deadline = channel.eventLoop.assumeIsolated().scheduleTask(in: time) {
            self.disconnect(channel)
        }
        channel.fireChannelActive()
    }

    func channelRead(context channel: ChannelHandlerContext, data: NIOAny) {
        if case .disconnect = state { return }
        reader.add(unwrapInboundIn(data))
        defer { deliverPending() }
        do throws(LinkFailure) {
            while var frame = try reader.next() {
                switch state {
                case .pendingHandshake: handleHandshake(frame, channel)
                case .authenticated(let peer, _): try take(&frame, from: peer)
                case .candidate:
                    throw LinkFailure.malformed("unexpected data after the join request")
                case .disconnect: return
                }
            }
        } catch {
            if case .authenticated(let peer, _) = state {
                context.event(.dropped(from: peer.node, reason: error.description))
            }
            disconnect(channel)
        }
    }

    private func handleHandshake(_ frame: Frame, _ channel: ChannelHandlerContext) {
        let key = PeerKey(of: tls.peerCertificate)
        if frame.kind == .join { return handleJoinRequest(frame, key, channel) }
        let hello: Hello
        do {
            hello = try Hello(frame, by: context.version)
        } catch {
            guard case .refused(let refusal) = error else { return disconnect(channel) }
            return refuse(refusal, NodeID(0), channel)
        }
        guard hello.cluster == context.cluster else {
            return refuse(.otherCluster, hello.from, channel)
        }
        guard hello.to == context.node else { return refuse(.otherNode, hello.from, channel) }
        let loop = channel.eventLoop
        let own = NIOLoopBound((self, channel), eventLoop: loop)
        let authenticated = PeerRegistry.InboundConnection(node: hello.from, lane: hello.lane) {
            loop.execute {
                let (handler, channel) = own.value
                handler.disconnect(channel)
            }
        }
        switch context.registry.enter(authenticated, key: key, at: hello.address) {
        case .failure(let refused): refuse(refused.refusal, hello.from, channel)
        case .success(let number):
            guard let peer = context.registry.peer(hello.from) else { return disconnect(channel) }
            deadline?.cancel()
            context.registry.removePendingHandshake(pendingHandshake)
            state = .authenticated(peer, number: number)
            reader.bodyBytesMax = PeerMessage.bytesMax
            send(Frame(kind: .welcome, body: []), channel, promise: nil)
            onHandshake(hello.from)
        }
    }

    /// Handles a join token from a node that is not yet a member.
    private func handleJoinRequest(
        _ frame: Frame,
        _ key: PeerKey?,
        _ channel: ChannelHandlerContext
    ) {
        var request: JoinRequest
        do {
            request = try JoinRequest(frame, by: context.version)
        } catch {
            guard case .refused(let refusal) = error else { return disconnect(channel) }
            return refuse(refusal, NodeID(0), channel)
        }
        reader.wipeRead()
        guard let key else { return disconnect(channel) }
        let source = channel.channel.remoteAddress?.plainAddress ?? ""
        if request.address.host.isEmpty { request.address.host = source }
        guard context.registry.becomeCandidate(pendingHandshake) else {
            return sendAndClose(
                JoinReply.retryLater("too many join requests are in progress").frame,
                channel
            )
        }
        state = .candidate
        deadline?.cancel()
        deadline = channel.eventLoop.assumeIsolated().scheduleTask(in: Self.admissionTimeout) {
            self.disconnect(channel)
        }
        let loop = channel.eventLoop
        let own = NIOLoopBound((self, channel), eventLoop: loop)
        context.admit(request, key) { reply in
            loop.execute {
                let (handler, channel) = own.value
                if case .rejected(let reason) = reply {
                    handler.context.event(.joinRefused(host: source, reason: reason))
                }
                handler.sendJoinReply(reply, channel)
            }
        }
    }

    private func sendJoinReply(_ reply: JoinReply, _ channel: ChannelHandlerContext) {
        guard case .candidate = state else { return }
        var bytes = channel.channel.allocator.buffer(capacity: 1 << 10)
        reply.frame.write(to: &bytes)
        // The reply may contain the cluster's keys, so the buffer is wiped after sending.
        let sent = bytes
        let written = channel.eventLoop.makePromise(of: Void.self)
        written.futureResult.assumeIsolated().whenComplete { _ in
            sent.wipeStorage()
            self.disconnect(channel)
        }
        channel.writeAndFlush(wrapOutboundOut(bytes), promise: written)
    }

    private func take(_ frame: inout Frame, from peer: Peer) throws(LinkFailure) {
        guard frame.kind == .compressed else { return try read(&frame, from: peer) }
        var frames = FrameReader(bodyBytesMax: Frame.decompressedBytesMax)
        frames.add(try Frame.decompressed(frame.body))
        while var one = try frames.next() { try read(&one, from: peer) }
        guard frames.isEmpty else {
            throw .malformed("a compressed batch ends with an incomplete frame")
        }
    }

    private func read(_ frame: inout Frame, from peer: Peer) throws(LinkFailure) {
        guard frame.kind == .message else { throw .malformed("expected a message frame") }
        let message: PeerMessage
        do {
            message = try PeerMessage(frame.body[...], services: context.settings.serviceMessages)
        } catch {
            // This release may not know the message's kind or version, so the message is treated as
            // lost.
            context.event(.dropped(from: peer.node, reason: error.description))
            return
        }
        if message.isSecret {
            Cipher.wipe(&frame.body)
            reader.wipeRead()
        }
        guard message.mayComeFrom(peer.node) else {
            throw .malformed("the sender of a message is not the authenticated node")
        }
        guard peer.membership == .member || message.isKeyDestructionConfirmation else { return }
        let isFirst = last == nil
        last?.arrival = .before(message)
        deliverPending()
        last = (message, peer.node, isFirst ? .alone : .batched)
    }

    private func deliverPending() {
        guard let (message, node, arrival) = last else { return }
        last = nil
        receive(message, node, arrival)
    }

    private func refuse(_ refusal: Refusal, _ caller: NodeID, _ channel: ChannelHandlerContext) {
        context.event(.refused(refusal, caller: caller))
        sendAndClose(refusal.frame(by: context.version), channel)
    }

    /// Sends a frame and then closes the connection.
    private func sendAndClose(_ frame: Frame, _ channel: ChannelHandlerContext) {
        let written = channel.eventLoop.makePromise(of: Void.self)
        written.futureResult.assumeIsolated().whenComplete { _ in self.disconnect(channel) }
        send(frame, channel, promise: written)
    }

    private func send(
        _ frame: Frame,
        _ channel: ChannelHandlerContext,
        promise: EventLoopPromise<Void>?
    ) {
        var bytes = channel.channel.allocator.buffer(capacity: 64)
        frame.write(to: &bytes)
        channel.writeAndFlush(wrapOutboundOut(bytes), promise: promise)
    }

    func errorCaught(context channel: ChannelHandlerContext, error: any Error) {
        disconnect(channel)
    }

    func channelInactive(context channel: ChannelHandlerContext) {
        disconnect(channel)
        channel.fireChannelInactive()
    }

    private func disconnect(_ channel: ChannelHandlerContext) {
        switch state {
        case .pendingHandshake, .candidate:
            context.registry.removePendingHandshake(pendingHandshake)
        case .authenticated(_, let number): context.registry.leave(number)
        case .disconnect: return
        }
        state = .disconnect
        deadline?.cancel()
        channel.close(promise: nil)
    }
}

extension SocketAddress {
    /// The IP address without the IPv4-mapped prefix of a dual-stack socket, which not every node
    /// can connect to.
    fileprivate var plainAddress: String? {
        guard let text = ipAddress else { return nil }
        let mapped = "::ffff:"
        return text.hasPrefix(mapped) && text.contains(".")
            ? String(text.dropFirst(mapped.count)) : text
    }
}
