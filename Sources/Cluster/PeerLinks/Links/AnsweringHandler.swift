import Encryption
import NIOCore
import NIOSSL
import NIOTLS
import Partitions
import Primitives

/// The end of a connection that another node made: looks who it is, and then only listens.
final class AnsweringHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum State {
        case stranger
        case guest(Peer, number: UInt64)
        /// Somebody decides whether this machine becomes a node.
        case candidate
        /// Nothing of what still comes counts.
        case cut
    }

    /// The cluster may have to elect a leader first.
    private static let admissionTime = TimeAmount.seconds(30)

    private let context: LinkContext
    private let tls: NIOSSLHandler
    private let receive: @Sendable (PeerMessage, _ from: NodeID, _ isAlone: Bool) -> Void
    private let greeted: @Sendable (NodeID) -> Void
    private var reader = FrameReader(bodyBytesMax: Hello.bytesMax)
    private var deadline: Scheduled<Void>?
    private var state = State.stranger
    /// Its place among those that have not greeted.
    private let stranger: UInt64
    /// The last message read, until it is clear whether another one came with it.
    private var last: (message: PeerMessage, from: NodeID, isAlone: Bool)?

    init(
        _ context: LinkContext,
        _ tls: NIOSSLHandler,
        stranger: UInt64,
        receive: @escaping @Sendable (PeerMessage, _ from: NodeID, _ isAlone: Bool) -> Void,
        greeted: @escaping @Sendable (NodeID) -> Void
    ) {
        self.context = context
        self.tls = tls
        self.stranger = stranger
        self.receive = receive
        self.greeted = greeted
    }

    func channelActive(context channel: ChannelHandlerContext) {
        let time = TimeAmount.milliseconds(context.settings.greetingMilliseconds)
        deadline = channel.eventLoop.assumeIsolated().scheduleTask(in: time) {
            self.cut(channel)
        }
        channel.fireChannelActive()
    }

    func channelRead(context channel: ChannelHandlerContext, data: NIOAny) {
        if case .cut = state { return }
        reader.add(unwrapInboundIn(data))
        defer { handOver() }
        do throws(LinkFailure) {
            while var frame = try reader.next() {
                switch state {
                case .stranger: greet(frame, channel)
                case .guest(let peer, _): try take(&frame, from: peer)
                case .candidate:
                    throw LinkFailure.malformed("unexpected data after the join request")
                case .cut: return
                }
            }
        } catch {
            if case .guest(let peer, _) = state {
                context.event(.dropped(from: peer.node, reason: error.description))
            }
            cut(channel)
        }
    }

    private func greet(_ frame: Frame, _ channel: ChannelHandlerContext) {
        let key = PeerKey(of: tls.peerCertificate)
        if frame.kind == .join { return consider(frame, key, channel) }
        let hello: Hello
        do {
            hello = try Hello(frame, by: context.version)
        } catch {
            guard case .refused(let refusal) = error else { return cut(channel) }
            return refuse(refusal, NodeID(0), channel)
        }
        guard hello.cluster == context.cluster else {
            return refuse(.otherCluster, hello.from, channel)
        }
        guard hello.to == context.node else { return refuse(.otherNode, hello.from, channel) }
        let loop = channel.eventLoop
        let own = NIOLoopBound((self, channel), eventLoop: loop)
        let guest = Roster.Guest(node: hello.from, lane: hello.lane) {
            loop.execute {
                let (handler, channel) = own.value
                handler.cut(channel)
            }
        }
        switch context.roster.enter(guest, key: key, at: hello.address) {
        case .failure(let refused): refuse(refused.refusal, hello.from, channel)
        case .success(let number):
            guard let peer = context.roster.peer(hello.from) else { return cut(channel) }
            deadline?.cancel()
            context.roster.forgetStranger(stranger)
            state = .guest(peer, number: number)
            reader.bodyBytesMax = PeerMessage.bytesMax
            say(Frame(kind: .welcome, body: []), channel, promise: nil)
            greeted(hello.from)
        }
    }

    /// A machine that belongs to no cluster shows a join token.
    private func consider(_ frame: Frame, _ key: PeerKey?, _ channel: ChannelHandlerContext) {
        var request: JoinRequest
        do {
            request = try JoinRequest(frame, by: context.version)
        } catch {
            guard case .refused(let refusal) = error else { return cut(channel) }
            return refuse(refusal, NodeID(0), channel)
        }
        reader.wipeRead()
        guard let key else { return cut(channel) }
        if request.address.host.isEmpty {
            request.address.host = channel.channel.remoteAddress?.plainAddress ?? ""
        }
        guard context.roster.becomeCandidate(stranger) else {
            return sayLast(
                JoinReply.notYet("too many join requests are in progress").frame,
                channel
            )
        }
        state = .candidate
        deadline?.cancel()
        deadline = channel.eventLoop.assumeIsolated().scheduleTask(in: Self.admissionTime) {
            self.cut(channel)
        }
        let loop = channel.eventLoop
        let own = NIOLoopBound((self, channel), eventLoop: loop)
        context.admit(request, key) { reply in
            loop.execute {
                let (handler, channel) = own.value
                handler.answer(reply, channel)
            }
        }
    }

    private func answer(_ reply: JoinReply, _ channel: ChannelHandlerContext) {
        guard case .candidate = state else { return }
        var bytes = channel.channel.allocator.buffer(capacity: 1 << 10)
        reply.frame.write(to: &bytes)
        // The cluster's keys may be in it.
        let sent = bytes
        let said = channel.eventLoop.makePromise(of: Void.self)
        said.futureResult.assumeIsolated().whenComplete { _ in
            sent.wipeStorage()
            self.cut(channel)
        }
        channel.writeAndFlush(wrapOutboundOut(bytes), promise: said)
    }

    private func take(_ frame: inout Frame, from peer: Peer) throws(LinkFailure) {
        guard frame.kind == .packed else { return try read(&frame, from: peer) }
        var frames = FrameReader(bodyBytesMax: Frame.unpackedBytesMax)
        frames.add(try Frame.unpacked(frame.body))
        while var one = try frames.next() { try read(&one, from: peer) }
        guard frames.isEmpty else {
            throw .malformed("a compressed batch ends with an incomplete frame")
        }
    }

    private func read(_ frame: inout Frame, from peer: Peer) throws(LinkFailure) {
        guard frame.kind == .message else { throw .malformed("expected a message frame") }
        let message: PeerMessage
        do {
            message = try PeerMessage(frame.body[...])
        } catch {
            // Of a kind or version that this release does not know, perhaps: as if it had been lost.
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
        guard peer.standing == .member || message.isLastWord else { return }
        let isFirst = last == nil
        last?.isAlone = false
        handOver()
        last = (message, peer.node, isFirst)
    }

    private func handOver() {
        guard let (message, node, isAlone) = last else { return }
        last = nil
        receive(message, node, isAlone)
    }

    private func refuse(_ refusal: Refusal, _ caller: NodeID, _ channel: ChannelHandlerContext) {
        context.event(.refused(refusal, caller: caller))
        sayLast(refusal.frame(by: context.version), channel)
    }

    /// Cuts the connection once this has left.
    private func sayLast(_ frame: Frame, _ channel: ChannelHandlerContext) {
        let said = channel.eventLoop.makePromise(of: Void.self)
        said.futureResult.assumeIsolated().whenComplete { _ in self.cut(channel) }
        say(frame, channel, promise: said)
    }

    private func say(
        _ frame: Frame,
        _ channel: ChannelHandlerContext,
        promise: EventLoopPromise<Void>?
    ) {
        var bytes = channel.channel.allocator.buffer(capacity: 64)
        frame.write(to: &bytes)
        channel.writeAndFlush(wrapOutboundOut(bytes), promise: promise)
    }

    func errorCaught(context channel: ChannelHandlerContext, error: any Error) { cut(channel) }

    func channelInactive(context channel: ChannelHandlerContext) {
        cut(channel)
        channel.fireChannelInactive()
    }

    private func cut(_ channel: ChannelHandlerContext) {
        switch state {
        case .stranger: context.roster.forgetStranger(stranger)
        case .candidate: context.roster.forgetCandidate()
        case .guest(_, let number): context.roster.leave(number)
        case .cut: return
        }
        state = .cut
        deadline?.cancel()
        channel.close(promise: nil)
    }
}

extension SocketAddress {
    /// Without what stands before an IPv4 address at a socket for both: not every machine can call that.
    fileprivate var plainAddress: String? {
        guard let text = ipAddress else { return nil }
        let mapped = "::ffff:"
        return text.hasPrefix(mapped) && text.contains(".")
            ? String(text.dropFirst(mapped.count)) : text
    }
}
