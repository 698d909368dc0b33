import Configuration
import NIOCore
import NIOHPACK
import NIOHTTP2
import Primitives

/// The channel handler for one HTTP/2 connection.
///
/// Streams are dictionary entries instead of child channels, which avoids creating a pipeline for
/// each request.
final class HTTP2Connection: WheelEntry {
    /// A stream with a request or response in flight.
    final class Stream {
        enum Stage {
            /// Buffering the request body.
            case body(RequestBodyReader)
            /// Streaming the request body to a handler.
            case receiving(Exchange, RequestBodyReader)
            case responding(Exchange)
            /// Writing a response as fast as the client reads it.
            case writing(body: [UInt8], ResponseReservation?, offset: Int, thenResets: Bool)
        }

        let id: HTTP2StreamID
        var stage: Stage
        /// The deadline for writing the response.
        var transferRate: MinimumTransferRate
        /// The chunks that follow the current body in a streamed response.
        var pieces: ResponseChunks?
        /// Whether all available data has been written and the source has not yet produced more.
        var isWaitingForSource = false
        /// The number of bytes of the receive window that the client has used.
        var usedWindow = 0
        /// The length of the request body, if the client declared it.
        var contentLength: Int?

        init(_ id: HTTP2StreamID, _ stage: Stage, _ context: LoopContext) {
            self.id = id
            self.stage = stage
            let stall = context.settings.writeStallMilliseconds
            transferRate = MinimumTransferRate(grace: stall, stall: stall, context)
        }
    }

    let context: LoopContext
    let peer: IPAddress
    let slot: ConnectionSlot?
    var wheelPosition = WheelPosition()
    var channelContext: ChannelHandlerContext?
    var streams: [HTTP2StreamID: Stream] = [:]
    private var lastStreamID = HTTP2StreamID.rootStream
    private let expansionLimit = HeaderExpansionLimit()
    var since: Int
    var isClosing = false
    var flushIsDue = false
    /// The requests of the last read that were answered at once.
    private var answeredCount = 0

    var settings: HTTPSettings { context.settings }

    init(context: LoopContext, peer: IPAddress, slot: ConnectionSlot?) {
        self.context = context
        self.peer = peer
        self.slot = slot
        since = context.wheel.tick
    }

    /// Adds the frame codec and the connection handler to the pipeline.
    static func install(
        in pipeline: ChannelPipeline.SynchronousOperations,
        loop: LoopContext,
        peer: IPAddress,
        slot: ConnectionSlot?
    ) throws {
        let settings = loop.settings
        var connection = NIOHTTP2Handler.ConnectionConfiguration()
        connection.initialSettings = [
            HTTP2Setting(parameter: .maxConcurrentStreams, value: settings.limits.http2Streams),
            HTTP2Setting(
                parameter: .maxHeaderListSize,
                // HPACK adds 32 bytes to the size of each field. `HTTP2Head` checks the exact
                // limits.
                value: settings.limits.requestLineBytes + settings.limits.headerBytes
                    + (settings.limits.headerCount + 8) * 32
            ),
            HTTP2Setting(parameter: .initialWindowSize, value: settings.streamWindowBytes),
        ]
        // The codec's validation compares unchecked strings, which takes quadratic time (see
        // `CombiningMarks`). `HTTP2Head` and `checkLength` enforce the same rules on bytes.
        connection.headerBlockValidation = .disabled
        connection.contentLengthValidation = .disabled
        connection.maximumBufferedControlFrames = 1_000
        var stream = NIOHTTP2Handler.StreamConfiguration()
        let window = TimeAmount.milliseconds(Int64(settings.streamResetWindowMilliseconds))
        stream.streamResetFrameRateLimit.maximumCount = settings.limits.http2ResetsPer10Seconds
        stream.streamResetFrameRateLimit.windowLength = window
        stream.streamErrorRateLimit.maximumCount = settings.limits.http2ResetsPer10Seconds
        stream.streamErrorRateLimit.windowLength = window
        let codec = NIOHTTP2Handler(
            mode: .server,
            connectionConfiguration: connection,
            streamConfiguration: stream
        )
        let handler = HTTP2Connection(context: loop, peer: peer, slot: slot)
        try pipeline.addHandlers(handler.expansionLimit, codec, handler)
    }

    // MARK: Requests

    private func receive(_ headers: HTTP2Frame.FramePayload.Headers, _ id: HTTP2StreamID) {
        guard expansionLimit.admit(headers.headers) else {
            isClosing = true
            return terminate()
        }
        guard streams[id] == nil else {
            // Trailers end the body. Their content is ignored.
            return receive(.init(data: .byteBuffer(ByteBuffer()), endStream: headers.endStream), id)
        }
        // Frames may still arrive for a stream that was rejected or has completed.
        guard id > lastStreamID, !isClosing else { return }
        lastStreamID = id
        do throws(HTTPFault) {
            let parsed = try HTTP2Head.parse(headers.headers, from: peer, settings)
            try begin(parsed, endsStream: headers.endStream, id)
        } catch {
            refuse(error, id, hasMore: !headers.endStream)
        }
        guard streams[id] == nil else { return }
        answeredCount += 1
        // The client has not waited for these responses, so it ignores the limit on streams.
        guard answeredCount > 2 * settings.limits.http2Streams else { return }
        isClosing = true
        terminate()
    }

    private func begin(
        _ parsed: HTTP2Head,
        endsStream: Bool,
        _ id: HTTP2StreamID
    ) throws(HTTPFault) {
        try checkLength(0, declared: parsed.contentLength, isComplete: endsStream)
        switch context.service.plan(parsed.request) {
        case .respond(let response, let request):
            let refusal = context.refuse(
                request.method,
                at: request.template,
                from: request.remoteAddress,
                with: response,
                isHTTP2: true,
                isTLS: request.isTLS
            )
            write(refusal, method: request.method, id, hasMore: !endsStream)
        case .handle(let route, let request):
            if endsStream { return dispatch(route, request, id) }
            let bytesMax = route.bodyBytesMax ?? settings.limits.bodyBytes
            if let length = parsed.contentLength, length > bytesMax {
                throw .bodyTooLarge(bytesMax: bytesMax)
            }
            guard !route.streamsBody else {
                return try beginStream(
                    request,
                    to: route,
                    length: parsed.contentLength,
                    bytesMax,
                    id
                )
            }
            let intake = RequestBodyReader(
                request,
                .handle(route),
                framing: .length(bytesMax),
                bytesMax: bytesMax,
                keepsAlive: true,
                context
            )
            // A few HPACK bytes can expand to a large head, which is retained until the body
            // arrives.
            try intake.reserveHead(context)
            let stream = Stream(id, .body(intake), context)
            stream.contentLength = parsed.contentLength
            streams[id] = stream
            armTimeout(stream)
        }
    }

    /// Dispatches the request immediately and streams the body to the handler.
    private func beginStream(
        _ planned: HTTPRequest,
        to route: HTTPRoute,
        length: Int?,
        _ bytesMax: Int,
        _ id: HTTP2StreamID
    ) throws(HTTPFault) {
        var request = planned
        let exchange = Exchange(
            request,
            on: self,
            context: context,
            streamID: Int(id),
            keepsAlive: true
        )
        let incoming = IncomingBody(of: exchange)
        let intake = RequestBodyReader(
            request,
            .stream(incoming),
            framing: .length(bytesMax),
            bytesMax: bytesMax,
            keepsAlive: true,
            context
        )
        do throws(HTTPFault) { try intake.reserveStreamBuffer(context) } catch {
            exchange.disconnect()
            throw error
        }
        let stream = Stream(id, .receiving(exchange, intake), context)
        stream.contentLength = length
        streams[id] = stream
        armTimeout(stream)
        request.incoming = incoming
        route.handle(request, Responder(exchange))
    }

    private func receive(_ data: HTTP2Frame.FramePayload.Data, _ id: HTTP2StreamID) {
        guard let stream = streams[id], case .byteBuffer(let buffer) = data.data else { return }
        let intake: RequestBodyReader
        let exchange: Exchange?
        switch stream.stage {
        case .body(let found): (intake, exchange) = (found, nil)
        case .receiving(let handled, let found): (intake, exchange) = (found, handled)
        case .responding, .writing: return
        }
        let received = intake.received + buffer.readableBytes
        do throws(HTTPFault) {
            try checkLength(received, declared: stream.contentLength, isComplete: data.endStream)
            guard received <= intake.bytesMax else {
                throw .bodyTooLarge(bytesMax: intake.bytesMax)
            }
            var index = 0
            _ = try intake.take(
                Array(buffer.readableBytesView),
                at: &index,
                isLast: data.endStream,
                context
            )
        } catch {
            context.service.releaseBody(intake)
            streams[id] = nil
            exchange?.disconnect()
            return refuse(error, id, hasMore: !data.endStream, template: intake.request.template)
        }
        // Padding and its length field count against the window (RFC 9113 §6.9.1).
        stream.usedWindow += buffer.readableBytes + (data.paddingBytes.map { $0 + 1 } ?? 0)
        guard data.endStream else { return replenishWindow(of: stream, intake) }
        if let exchange { endBody(intake, stream, for: exchange) } else { endBody(intake, stream) }
    }

    /// Checks the bytes of a body so far against its `Content-Length` (RFC 9113 §8.1.1).
    private func checkLength(_ received: Int, declared: Int?, isComplete: Bool) throws(HTTPFault) {
        guard let declared, isComplete ? received != declared : received > declared else { return }
        throw .malformed("the body does not have the length in the Content-Length header")
    }

    private func endBody(_ intake: RequestBodyReader, _ stream: Stream, for exchange: Exchange) {
        context.service.releaseBody(intake)
        exchange.requestBodyBytes = intake.received
        stream.stage = .responding(exchange)
    }

    private func endBody(_ intake: RequestBodyReader, _ stream: Stream) {
        context.service.releaseBody(intake)
        guard case .handle(let route) = intake.purpose else { return }
        var request = intake.request
        request.body = intake.takeBody()
        dispatch(route, request, stream.id)
    }

    private func dispatch(_ route: HTTPRoute, _ request: HTTPRequest, _ id: HTTP2StreamID) {
        let exchange = Exchange(
            request,
            on: self,
            context: context,
            streamID: Int(id),
            keepsAlive: true
        )
        streams[id] = Stream(id, .responding(exchange), context)
        route.handle(request, Responder(exchange))
    }

    // MARK: Flow control

    /// Restores a stream's receive window once half of it has been used, unless the handler's
    /// buffer is full. The buffer therefore exceeds its limit by at most one window.
    func replenishWindow(of stream: Stream, _ intake: RequestBodyReader) {
        guard stream.usedWindow >= settings.streamWindowBytes / 2, !intake.isBackpressured
        else { return }
        write(.windowUpdate(windowSizeIncrement: exchange(&stream.usedWindow, with: 0)), stream.id)
    }

    /// Restores the connection's receive window once half of it has been used.
    private func replenishConnectionWindow(_ event: NIOHTTP2WindowUpdatedEvent) {
        let target = settings.connectionWindowBytes
        guard event.streamID == .rootStream, let size = event.inboundWindowSize, size <= target / 2
        else { return }
        write(.windowUpdate(windowSizeIncrement: target - size), .rootStream)
    }

    // MARK: Timeouts

    func armTimeout(_ stream: Stream) {
        context.wheel.schedule(self, at: dueTick(stream))
    }

    private func dueTick(_ stream: Stream) -> Int {
        switch stream.stage {
        case .body(let intake): intake.transferRate.dueTick(context)
        case .receiving(_, let intake):
            intake.isBackpressured ? .max : intake.transferRate.dueTick(context)
        case .writing: stream.isWaitingForSource ? .max : stream.transferRate.dueTick(context)
        case .responding: .max
        }
    }

    func dueTick() -> Int {
        guard streams.isEmpty else { return streams.values.map(dueTick).min() ?? .max }
        return since + context.ticks(settings.idleTimeoutMilliseconds) + 1
    }

    func wake(at tick: Int) -> Int? {
        guard channelContext != nil else { return nil }
        if streams.isEmpty, tick >= dueTick() {
            bump(context.counters.timeouts)
            since = tick
            goAway()
        }
        for stream in Array(streams.values) where tick >= dueTick(stream) {
            bump(context.counters.timeouts)
            switch stream.stage {
            case .body(let intake):
                context.service.releaseBody(intake)
                streams[stream.id] = nil
                refuse(.tooSlow, stream.id, hasMore: true, template: intake.request.template)
            case .receiving(let exchange, let intake):
                context.service.releaseBody(intake)
                streams[stream.id] = nil
                exchange.disconnect()
                refuse(.tooSlow, stream.id, hasMore: true, template: intake.request.template)
            case .writing:
                // The client controls the window and can pin the memory of all its streams, so the
                // entire connection is closed.
                channelContext?.close(promise: nil)
                return tick + context.ticks(1_000)
            case .responding:
                break
            }
        }
        return dueTick()
    }

    func drain() {
        goAway()
    }

    func terminate() {
        channelContext?.close(promise: nil)
    }

    private func goAway() {
        guard let channelContext, !isClosing else { return }
        isClosing = true
        let payload = HTTP2Frame.FramePayload.goAway(
            lastStreamID: lastStreamID,
            errorCode: .noError,
            opaqueData: nil
        )
        let frame = HTTP2Frame(streamID: .rootStream, payload: payload)
        channelContext.writeAndFlush(wrapOutboundOut(frame), promise: nil)
        if streams.isEmpty { closeAfterFlush() }
    }
}

extension HTTP2Connection: ChannelDuplexHandler {
    typealias InboundIn = HTTP2Frame
    typealias OutboundIn = HTTP2Frame
    typealias OutboundOut = HTTP2Frame

    func handlerAdded(context channelContext: ChannelHandlerContext) {
        self.channelContext = channelContext
        context.wheel.schedule(self, at: dueTick())
        let more = settings.connectionWindowBytes - 65_535
        if more > 0 {
            context.batch { write(.windowUpdate(windowSizeIncrement: more), .rootStream) }
        }
    }

    func handlerRemoved(context channelContext: ChannelHandlerContext) {
        finish()
    }

    func channelInactive(context channelContext: ChannelHandlerContext) {
        finish()
        channelContext.fireChannelInactive()
    }

    private func finish() {
        guard channelContext != nil else { return }
        channelContext = nil
        context.wheel.remove(self)
        let gone = streams.values
        streams = [:]
        context.batch { for stream in gone { release(stream) } }
    }

    private func release(_ stream: Stream) {
        switch stream.stage {
        case .responding(let exchange): exchange.disconnect()
        case .body(let intake): context.service.releaseBody(intake)
        case .receiving(let exchange, let intake):
            context.service.releaseBody(intake)
            exchange.disconnect()
        case .writing: break
        }
    }

    func channelRead(context channelContext: ChannelHandlerContext, data: NIOAny) {
        let frame = unwrapInboundIn(data)
        context.batch {
            switch frame.payload {
            case .headers(let headers):
                receive(headers, frame.streamID)
            case .data(let data):
                bump(context.counters.bytesReceived, by: data.data.readableBytes)
                receive(data, frame.streamID)
            default:
                break
            }
        }
    }

    func read(context channelContext: ChannelHandlerContext) {
        guard exchange(&answeredCount, with: 0) > LoopContext.requestsPerTurn else {
            return channelContext.read()
        }
        context.awaitTurn(on: channelContext.eventLoop) { [self] in self.channelContext?.read() }
    }

    func userInboundEventTriggered(context channelContext: ChannelHandlerContext, event: Any) {
        switch event {
        case let event as NIOHTTP2WindowUpdatedEvent:
            context.batch { replenishConnectionWindow(event) }
        case let event as StreamClosedEvent:
            guard let stream = streams.removeValue(forKey: event.streamID) else { return }
            context.batch {
                release(stream)
                settle()
            }
        default:
            channelContext.fireUserInboundEventTriggered(event)
        }
    }

    func errorCaught(context channelContext: ChannelHandlerContext, error: any Error) {
        // The codec has already reported stream errors to the peer. All other errors are fatal.
        if error is NIOHTTP2Errors.StreamError { return }
        channelContext.close(promise: nil)
    }
}
