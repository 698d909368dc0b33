import Configuration
import NIOCore
import Primitives
import Synchronization

/// Response writing.
extension HTTP1Connection: ExchangeCarrier, Flushable {
    func send(_ response: HTTPResponse, for exchange: Exchange) {
        // An early response closes the connection, so that the rest of the body is not parsed as a
        // request.
        var isEarly = false
        switch stage {
        case .responding(let current) where current === exchange: break
        case .receiving(let current, let intake) where current === exchange:
            isEarly = true
            exchange.discardBody(intake)
        default: return
        }
        let held = exchange.prepare(
            response,
            reservingAbove: Self.chunkBytes,
            isHTTP2: false,
            isTLS: isTLS
        )
        context.batch {
            write(
                held.response,
                held.hold,
                of: exchange,
                method: exchange.method,
                keepsAlive: exchange.keepsAlive && !isEarly,
                lingers: isEarly
            )
        }
    }

    func resumeBody(of exchange: Exchange) {
        guard case .receiving(let current, let intake) = stage, current === exchange else { return }
        intake.resume(context)
        armTimeout()
        resumeReading()
    }

    /// Rejects a request whose body a handler is still receiving.
    func refuse(_ exchange: Exchange, _ intake: RequestBodyReader, _ fault: HTTPFault) {
        context.service.releaseBody(intake)
        exchange.disconnect()
        refuse(fault, template: intake.request.template)
    }

    func abandon(_ exchange: Exchange) {
        close()
    }

    func flushWritten() {
        flushIsDue = false
        let wasFull = unflushedBytes >= Self.unflushedBytesMax
        unflushedBytes = 0
        channelContext?.flush()
        // If the socket accepted everything, the channel reports no change of its writability.
        if wasFull { channelContext?.eventLoop.assumeIsolated().execute { self.resumeWriting() } }
    }

    func resumeWriting() {
        guard isWritable else { return }
        context.batch {
            pump()
            work()
        }
    }

    /// Rejects a malformed or oversized request and closes the connection after the response.
    func refuse(_ fault: HTTPFault, template: String = "") {
        let response = context.refuse(fault, at: template, from: peer, isHTTP2: false, isTLS: isTLS)
        write(response, method: .get, keepsAlive: false, lingers: true)
    }

    /// Responds to a valid request without a handler.
    func reject(
        _ response: HTTPResponse,
        _ request: HTTPRequest,
        keepsAlive: Bool = false,
        lingers: Bool
    ) {
        let refusal = context.refuse(
            request.method,
            at: request.template,
            from: request.remoteAddress,
            with: response,
            isHTTP2: false,
            isTLS: isTLS
        )
        write(refusal, method: request.method, keepsAlive: keepsAlive, lingers: lingers)
    }

    func writeContinue() {
        guard let channelContext else { return }
        var buffer = channelContext.channel.allocator.buffer(capacity: 32)
        buffer.writeStaticString("HTTP/1.1 100 Continue\r\n\r\n")
        channelContext.write(wrapOutboundOut(buffer), promise: nil)
        flushAfterwards()
    }

    private static let chunkBytes = 64 * 1024

    func write(
        _ response: HTTPResponse,
        _ hold: ResponseReservation? = nil,
        of exchange: Exchange? = nil,
        method: HTTPMethod,
        keepsAlive: Bool,
        lingers: Bool = false
    ) {
        guard let channelContext else { return }
        let keepsAlive = keepsAlive && context.service.keepsAlive && !response.isOpenEnded
        let body = response.allowsBody && method != .head ? response.bodyCount : 0
        let first = response.source == nil ? min(body, Self.chunkBytes) : 0
        var buffer = ResponseWriter.head(
            response,
            keepsAlive: keepsAlive,
            fixedFields: context.fixedFields,
            bodyCapacity: first,
            channelContext.channel.allocator
        )
        if first > 0, first == response.body.count {
            buffer.writeBytes(response.body)
        } else if first > 0 {
            buffer.writeBytes(response.body[..<first])
        }
        bump(context.counters.bytesSent, by: buffer.readableBytes)
        unflushedBytes += buffer.readableBytes
        since = context.wheel.tick
        guard body == first, !response.isOpenEnded || method == .head else {
            channelContext.write(wrapOutboundOut(buffer), promise: nil)
            stage = .writing(
                PendingResponse(
                    body: response.body,
                    hold: hold,
                    offset: first,
                    transferRate: MinimumTransferRate(
                        grace: settings.writeStallMilliseconds,
                        stall: settings.writeStallMilliseconds,
                        context
                    ),
                    keepsAlive: keepsAlive,
                    pieces: pieces(of: response, for: exchange)
                )
            )
            armTimeout()
            flushAfterwards()
            return pump()
        }
        if keepsAlive {
            channelContext.write(wrapOutboundOut(buffer), promise: nil)
            awaitNextRequest()
        } else {
            let flushed = channelContext.eventLoop.makePromise(of: Void.self)
            channelContext.write(wrapOutboundOut(buffer), promise: flushed)
            end(lingers: lingers, flushed: flushed)
        }
    }

    private func pieces(of response: HTTPResponse, for exchange: Exchange?) -> ResponseChunks? {
        guard let source = response.source else { return nil }
        guard let exchange else {
            preconditionFailure("a streamed response has no handler")
        }
        return ResponseChunks(source, of: exchange) { [weak self] in self?.pump() }
    }

    /// Writes more of a large body while the channel is writable.
    func pump() {
        guard let channelContext else { return }
        while case .writing(var outflow) = stage, isWritable {
            if outflow.offset == outflow.body.count, let pieces = outflow.pieces {
                // Closing the connection prevents the client from mistaking a truncated body for a
                // complete one.
                guard !pieces.isBroken else { return close() }
                guard let piece = pieces.take() else {
                    outflow.isWaitingForSource = true
                    stage = .writing(outflow)
                    return
                }
                if outflow.isWaitingForSource {
                    outflow.isWaitingForSource = false
                    outflow.transferRate = MinimumTransferRate(
                        grace: settings.writeStallMilliseconds,
                        stall: settings.writeStallMilliseconds,
                        context
                    )
                }
                (outflow.body, outflow.offset) = (piece, 0)
                stage = .writing(outflow)
                armTimeout()
            }
            let end = min(outflow.offset + Self.chunkBytes, outflow.body.count)
            let buffer = channelContext.channel.allocator.buffer(
                bytes: outflow.body[outflow.offset..<end]
            )
            outflow.offset = end
            since = context.wheel.tick
            outflow.transferRate.recordProgress(
                buffer.readableBytes,
                bytesPerSecondMin: settings.responseBytesPerSecondMin,
                context
            )
            bump(context.counters.bytesSent, by: buffer.readableBytes)
            unflushedBytes += buffer.readableBytes
            flushAfterwards()
            if end < outflow.body.count || outflow.pieces?.isComplete == false {
                stage = .writing(outflow)
                channelContext.write(wrapOutboundOut(buffer), promise: nil)
            } else if outflow.keepsAlive {
                channelContext.write(wrapOutboundOut(buffer), promise: nil)
                return awaitNextRequest()
            } else {
                let flushed = channelContext.eventLoop.makePromise(of: Void.self)
                channelContext.write(wrapOutboundOut(buffer), promise: flushed)
                return self.end(lingers: false, flushed: flushed)
            }
        }
    }

    /// Continues with the next request after a response has been written.
    private func awaitNextRequest() {
        stage = .head
        since = context.wheel.tick
        context.wheel.schedule(self, at: dueTick())
        flushAfterwards()
        work()
    }

    /// Closes the connection once the last response has been flushed.
    ///
    /// - Parameter lingers: Whether the client may still be sending. Closing immediately would
    ///   reset the connection and could discard the response before the client reads it.
    func end(lingers: Bool, flushed: EventLoopPromise<Void>?) {
        guard let channelContext else { return }
        stage = .ending(bytesDropped: 0)
        inbox = []
        inboxStart = 0
        since = context.wheel.tick
        armTimeout()
        // Remaining input is read and discarded. Otherwise the client could block in a write and
        // never read the response.
        resumeReading()
        var promise = flushed
        if promise == nil {
            promise = channelContext.eventLoop.makePromise(of: Void.self)
            let nothing = channelContext.channel.allocator.buffer(capacity: 0)
            channelContext.write(wrapOutboundOut(nothing), promise: promise)
        }
        promise?.futureResult.assumeIsolated().whenComplete { _ in
            guard case .ending = self.stage, let channelContext = self.channelContext else {
                return
            }
            // A flood of rejected requests must not occupy the last quarter of the connections.
            let limits = self.settings.limits
            let capacity = min(limits.connectionsMax, limits.connectionsPerTrustedAddress)
            let open = self.context.counters.connectionsOpen.load(ordering: .relaxed)
            if lingers, !self.inputClosed, open * self.settings.eventLoops <= capacity / 4 * 3 {
                channelContext.close(mode: .output, promise: nil)
            } else {
                self.close()
            }
        }
        flushAfterwards()
    }

    func close() {
        channelContext?.close(promise: nil)
    }

    private func flushAfterwards() {
        guard !flushIsDue else { return }
        flushIsDue = true
        context.flushSoon(self)
    }
}
