import NIOCore

/// Channel event handling.
extension HTTP1Connection: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    func handlerAdded(context channelContext: ChannelHandlerContext) {
        self.channelContext = channelContext
        context.wheel.schedule(self, at: dueTick())
    }

    func handlerRemoved(context channelContext: ChannelHandlerContext) {
        finish()
    }

    func channelInactive(context channelContext: ChannelHandlerContext) {
        finish()
        channelContext.fireChannelInactive()
    }

    private func finish() {
        guard !isClosed else { return }
        let last = stage
        stage = .closed
        inbox = []
        channelContext = nil
        context.wheel.remove(self)
        switch last {
        case .responding(let exchange): context.batch { exchange.disconnect() }
        case .body(let intake): context.service.releaseBody(intake)
        case .receiving(let exchange, let intake):
            context.service.releaseBody(intake)
            context.batch { exchange.disconnect() }
        default: break
        }
    }

    func channelRead(context channelContext: ChannelHandlerContext, data: NIOAny) {
        let buffer = unwrapInboundIn(data)
        bump(context.counters.bytesReceived, by: buffer.readableBytes)
        if case .ending(let dropped) = stage {
            stage = .ending(bytesDropped: dropped + buffer.readableBytes)
            if dropped + buffer.readableBytes > settings.lingerBytesMax { close() }
            return
        }
        if inbox.isEmpty { requestsLeft = LoopContext.requestsPerTurn }
        buffer.withUnsafeReadableBytes { inbox.append(contentsOf: $0) }
        context.batch { work() }
    }

    func userInboundEventTriggered(context channelContext: ChannelHandlerContext, event: Any) {
        guard case .some(.inputClosed) = event as? ChannelEvent else {
            return channelContext.fireUserInboundEventTriggered(event)
        }
        inputClosed = true
        context.batch {
            switch stage {
            case .responding(let exchange): noteInputClosed(exchange)
            case .ending: close()
            case .head, .body, .receiving: work()
            case .writing, .closed: break
            }
        }
    }

    func channelWritabilityChanged(context channelContext: ChannelHandlerContext) {
        resumeWriting()
        channelContext.fireChannelWritabilityChanged()
    }

    /// Applies backpressure when the client sends too far ahead of the responses or of a streaming
    /// handler.
    func read(context channelContext: ChannelHandlerContext) {
        if shouldPauseReads { isReadPaused = true } else { channelContext.read() }
    }

    private var shouldPauseReads: Bool {
        switch stage {
        case .ending: return false
        case .receiving(_, let intake) where intake.isBackpressured: return true
        default: break
        }
        return inbox.count - inboxStart > settings.pipelineBytesMax
    }

    func resumeReading() {
        guard isReadPaused, !shouldPauseReads else { return }
        isReadPaused = false
        channelContext?.read()
    }

    func errorCaught(context channelContext: ChannelHandlerContext, error: any Error) {
        // Connection resets and invalid TLS records originate at the peer, so no response is sent.
        channelContext.close(promise: nil)
    }
}
