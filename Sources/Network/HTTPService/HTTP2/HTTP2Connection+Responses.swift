import NIOCore
import NIOHTTP2
import Primitives

/// Response writing.
extension HTTP2Connection: ExchangeCarrier, Flushable {
    func send(_ response: HTTPResponse, for exchange: Exchange) {
        let id = HTTP2StreamID(exchange.streamID)
        // If the client is still sending, the stream is reset after the response.
        var hasMore = false
        switch streams[id]?.stage {
        case .responding(let current) where current === exchange: break
        case .receiving(let current, let intake) where current === exchange:
            hasMore = true
            exchange.discardBody(intake)
        default: return
        }
        let held = exchange.prepare(
            response,
            reservingAbove: Self.inlineBodyBytesMax,
            isHTTP2: true,
            isTLS: true
        )
        context.batch {
            write(
                held.response,
                held.hold,
                of: exchange,
                method: exchange.method,
                id,
                hasMore: hasMore
            )
        }
    }

    func resumeBody(of exchange: Exchange) {
        let id = HTTP2StreamID(exchange.streamID)
        guard let stream = streams[id], case .receiving(let current, let intake) = stream.stage,
            current === exchange
        else { return }
        intake.resume(context)
        armTimeout(stream)
        context.batch { replenishWindow(of: stream, intake) }
    }

    func abandon(_ exchange: Exchange) {
        streams[HTTP2StreamID(exchange.streamID)] = nil
        context.batch { settle() }
    }

    func flushWritten() {
        flushIsDue = false
        channelContext?.flush()
    }

    func refuse(
        _ fault: HTTPFault,
        _ id: HTTP2StreamID,
        hasMore: Bool,
        template: String = ""
    ) {
        let response = context.refuse(fault, at: template, from: peer, isHTTP2: true, isTLS: true)
        write(response, method: .get, id, hasMore: hasMore)
    }

    private static let chunkBytes = 64 * 1024
    /// Bodies up to this size are passed to the codec at once. The limit is small because the codec
    /// may buffer one for each stream.
    private static let inlineBodyBytesMax = 4 * 1024

    /// Writes a response to a stream.
    ///
    /// - Parameter hasMore: Whether the client is still sending. If so, the stream is reset with
    ///   `NO_ERROR` (RFC 9113 §8.1).
    func write(
        _ response: HTTPResponse,
        _ hold: ResponseReservation? = nil,
        of exchange: Exchange? = nil,
        method: HTTPMethod,
        _ id: HTTP2StreamID,
        hasMore: Bool
    ) {
        let hasBody =
            response.allowsBody && method != .head
            && (response.bodyCount > 0 || response.isOpenEnded)
        let headers = HTTP2Head.headers(response, context)
        write(.headers(.init(headers: headers, endStream: !hasBody)), id)
        let isInline = response.source == nil && response.body.count <= Self.inlineBodyBytesMax
        if hasBody, !hasMore, !isClosing, isInline {
            writeData(response.body[...], id, isLast: true)
        } else if hasBody {
            // A reset or close must be deferred, or it would overtake a body that is blocked by
            // flow control.
            let stage = Stream.Stage.writing(
                body: response.body,
                hold,
                offset: 0,
                thenResets: hasMore
            )
            let stream = Stream(id, stage, context)
            streams[id] = stream
            armTimeout(stream)
            if let source = response.source {
                guard let exchange else {
                    preconditionFailure("a streamed response has no handler")
                }
                stream.pieces = ResponseChunks(source, of: exchange) { [weak self, weak stream] in
                    guard let self, let stream, stream.isWaitingForSource else { return }
                    guard streams[stream.id] === stream else { return }
                    // The source caused the delay, so it does not count against the client.
                    let stall = settings.writeStallMilliseconds
                    stream.transferRate = MinimumTransferRate(grace: stall, stall: stall, context)
                    pump(stream)
                    armTimeout(stream)
                }
            }
            return pump(stream)
        }
        if hasMore { write(.rstStream(.noError), id) }
        streams[id] = nil
        settle()
    }

    private func writeData(
        _ bytes: ArraySlice<UInt8>,
        _ id: HTTP2StreamID,
        isLast: Bool,
        promise: EventLoopPromise<Void>? = nil
    ) {
        guard let channelContext else { return }
        bump(context.counters.bytesSent, by: bytes.count)
        let buffer = channelContext.channel.allocator.buffer(bytes: bytes)
        write(.data(.init(data: .byteBuffer(buffer), endStream: isLast)), id, promise: promise)
    }

    /// Writes one chunk, and the next after flow control has released it. A slow client therefore
    /// ties up one chunk and not a copy of the entire body.
    private func pump(_ stream: Stream) {
        guard let channelContext,
            case .writing(var body, let hold, var offset, let thenResets) = stream.stage
        else { return }
        if offset == body.count, let pieces = stream.pieces {
            guard !pieces.isBroken else {
                streams[stream.id] = nil
                write(.rstStream(.internalError), stream.id)
                return settle()
            }
            let piece = pieces.take()
            stream.isWaitingForSource = piece == nil
            guard let piece else { return }
            (body, offset) = (piece, 0)
        }
        let end = min(offset + Self.chunkBytes, body.count)
        let isLast = end == body.count && stream.pieces?.isComplete != false
        stream.stage = .writing(body: body, hold, offset: end, thenResets: thenResets)
        let written = channelContext.eventLoop.makePromise(of: Void.self)
        written.futureResult.assumeIsolated().whenSuccess {
            guard self.streams[stream.id] === stream else { return }
            // All streams share the connection's bandwidth, so progress is scaled by their number.
            stream.transferRate.recordProgress(
                (end - offset) * self.streams.count,
                bytesPerSecondMin: self.settings.responseBytesPerSecondMin,
                self.context
            )
            self.context.batch {
                guard isLast else { return self.pump(stream) }
                self.streams[stream.id] = nil
                if thenResets { self.write(.rstStream(.noError), stream.id) }
                self.settle()
            }
        }
        writeData(body[offset..<end], stream.id, isLast: isLast, promise: written)
    }

    func write(
        _ payload: HTTP2Frame.FramePayload,
        _ id: HTTP2StreamID,
        promise: EventLoopPromise<Void>? = nil
    ) {
        guard let channelContext else {
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        let frame = HTTP2Frame(streamID: id, payload: payload)
        channelContext.write(wrapOutboundOut(frame), promise: promise)
        guard !flushIsDue else { return }
        flushIsDue = true
        context.flushSoon(self)
    }

    /// Starts the idle timeout after the last stream ends, and closes the connection if it is
    /// draining.
    func settle() {
        guard streams.isEmpty else { return }
        since = context.wheel.tick
        context.wheel.schedule(self, at: dueTick())
        if isClosing { closeAfterFlush() }
    }

    func closeAfterFlush() {
        guard let channelContext else { return }
        channelContext.eventLoop.assumeIsolated().execute {
            self.channelContext?.close(promise: nil)
        }
    }
}
