import NIOCore
import NIOHTTP2
import Primitives

/// From answers to frames.
extension HTTP2Connection: ExchangeCarrier, Flushable {
    func send(_ response: HTTPResponse, for exchange: Exchange) {
        let id = HTTP2StreamID(exchange.streamID)
        // A client that still sends is told to stop.
        var hasMore = false
        switch streams[id]?.stage {
        case .answering(let current) where current === exchange: break
        case .receiving(let current, let intake) where current === exchange:
            hasMore = true
            exchange.requestBodyBytes = intake.received
            context.service.releaseBody(intake)
        default: return
        }
        let held = HeldResponse(
            response,
            above: Self.promptBytes,
            to: exchange.remoteAddress,
            context.service
        )
        exchange.log(held.response, isHTTP2: true, isTLS: true)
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
        intake.goOn(context)
        armTimeout(stream)
        guard stream.window <= settings.streamWindowBytes / 2 else { return }
        let more = settings.streamWindowBytes - stream.window
        context.batch { write(.windowUpdate(windowSizeIncrement: more), id) }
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
        let response = context.service.response(to: fault, at: template)
        bump(context.counters.responsesRefused)
        context.service.accessLog?(
            AccessRecord(
                method: .other,
                template: template,
                status: response.status,
                requestBodyBytes: 0,
                responseBodyBytes: response.body.count,
                durationNanoseconds: 0,
                remoteAddress: peer,
                isHTTP2: true,
                isTLS: true
            )
        )
        write(response, method: .get, id, hasMore: hasMore)
    }

    private static let chunkBytes = 64 * 1024
    /// Bodies up to this size are left to the codec, which keeps them for each of many streams.
    private static let promptBytes = 4 * 1024

    /// - Parameter hasMore: whether the client is still sending: it is told to stop, without
    ///   blame (RFC 9113 §8.1).
    func write(
        _ response: HTTPResponse,
        _ hold: AnswerHold? = nil,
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
        let isPrompt = response.source == nil && response.body.count <= Self.promptBytes
        if hasBody, !hasMore, !isClosing, isPrompt {
            writeData(response.body[...], id, isLast: true)
        } else if hasBody {
            // A reset or a close would overtake the body, which waits for the client's window.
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
                    preconditionFailure("only handlers answer with what comes later")
                }
                stream.pieces = AnswerPieces(source, of: exchange) { [weak self, weak stream] in
                    guard let self, let stream, stream.isAwaited else { return }
                    guard streams[stream.id] === stream else { return }
                    // It was not the client that took its time.
                    let stall = settings.writeStallMilliseconds
                    stream.pace = Pace(grace: stall, stall: stall, context)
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

    /// Writes one piece; the next follows when flow control has let this one out, so that a slow
    /// client holds one piece and not the copy of a whole body.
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
            stream.isAwaited = piece == nil
            guard let piece else { return }
            (body, offset) = (piece, 0)
        }
        let end = min(offset + Self.chunkBytes, body.count)
        let isLast = end == body.count && stream.pieces?.isWhole != false
        stream.stage = .writing(body: body, hold, offset: end, thenResets: thenResets)
        let written = channelContext.eventLoop.makePromise(of: Void.self)
        written.futureResult.assumeIsolated().whenSuccess {
            guard self.streams[stream.id] === stream else { return }
            // The streams of a slow line share it.
            stream.pace.moved(
                (end - offset) * self.streams.count,
                bytesPerSecondMin: self.settings.answerBytesPerSecondMin,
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

    /// A connection that drains closes with its last stream.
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
