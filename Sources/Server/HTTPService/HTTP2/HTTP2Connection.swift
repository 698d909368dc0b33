import NIOCore
import NIOHPACK
import NIOHTTP2
import Primitives

/// One HTTP/2 connection. Streams are entries of a table rather than channels of their own: a
/// request costs its frames and no pipeline.
final class HTTP2Connection: WheelEntry {
    /// A stream whose request or answer is under way.
    final class Stream {
        enum Stage {
            /// Reads the body.
            case body(BodyIntake)
            /// A handler takes the body as it comes.
            case receiving(Exchange, BodyIntake)
            case answering(Exchange)
            /// Writes an answer as the client takes it.
            case writing(body: [UInt8], AnswerHold?, offset: Int, thenResets: Bool)
        }

        let id: HTTP2StreamID
        var stage: Stage
        /// Of the answer that is being written.
        var pace: Pace
        /// What follows the body at hand, where the answer is made while it is sent.
        var pieces: AnswerPieces?
        /// Everything that is there is written, and the client waits for the server.
        var isAwaited = false
        /// Bytes that the client may still send before it is told to go on.
        var window = Int.max

        init(_ id: HTTP2StreamID, _ stage: Stage, _ context: LoopContext) {
            self.id = id
            self.stage = stage
            let stall = context.settings.writeStallMilliseconds
            pace = Pace(grace: stall, stall: stall, context)
        }
    }

    let context: LoopContext
    let peer: IPAddress
    var wheelPlace = WheelPlace()
    var channelContext: ChannelHandlerContext?
    var streams: [HTTP2StreamID: Stream] = [:]
    private var lastStreamID = HTTP2StreamID.rootStream
    var since: Int
    var isClosing = false
    var flushIsDue = false

    var settings: HTTPSettings { context.settings }

    init(context: LoopContext, peer: IPAddress) {
        self.context = context
        self.peer = peer
        since = context.wheel.tick
    }

    /// Adds the frame codec and the connection behind it.
    static func install(
        in pipeline: ChannelPipeline.SynchronousOperations,
        loop: LoopContext,
        peer: IPAddress
    ) throws {
        let settings = loop.settings
        var connection = NIOHTTP2Handler.ConnectionConfiguration()
        connection.initialSettings = [
            HTTP2Setting(parameter: .maxConcurrentStreams, value: settings.streamsMax),
            HTTP2Setting(
                parameter: .maxHeaderListSize,
                // HPACK counts 32 bytes more for each field; the exact limits are checked here.
                value: settings.requestLineBytesMax + settings.headerBytesMax
                    + (settings.headerCountMax + 8) * 32
            ),
            HTTP2Setting(parameter: .initialWindowSize, value: settings.streamWindowBytes),
        ]
        connection.maximumBufferedControlFrames = 1_000
        var stream = NIOHTTP2Handler.StreamConfiguration()
        let window = TimeAmount.milliseconds(Int64(settings.streamResetWindowMilliseconds))
        stream.streamResetFrameRateLimit.maximumCount = settings.streamResetsMax
        stream.streamResetFrameRateLimit.windowLength = window
        stream.streamErrorRateLimit.maximumCount = settings.streamResetsMax
        stream.streamErrorRateLimit.windowLength = window
        let codec = NIOHTTP2Handler(
            mode: .server,
            connectionConfiguration: connection,
            streamConfiguration: stream
        )
        try pipeline.addHandler(codec)
        try pipeline.addHandler(HTTP2Connection(context: loop, peer: peer))
    }

    // MARK: requests

    private func receive(_ headers: HTTP2Frame.FramePayload.Headers, _ id: HTTP2StreamID) {
        if let stream = streams[id] {
            // Trailers: they end the body, and nobody asks what they say.
            guard headers.endStream else { return }
            switch stream.stage {
            case .body(let intake): endBody(intake, stream)
            case .receiving(let exchange, let intake):
                intake.end()
                endBody(intake, stream, for: exchange)
            case .answering, .writing: break
            }
            return
        }
        // Frames of a stream that was refused or answered may still be under way.
        guard id > lastStreamID, !isClosing else { return }
        lastStreamID = id
        do throws(HTTPFault) {
            let parsed = try HTTP2Head.parse(headers.headers, from: peer, settings)
            try begin(parsed, endsStream: headers.endStream, id)
        } catch {
            refuse(error, id, hasMore: !headers.endStream)
        }
    }

    private func begin(
        _ parsed: HTTP2Head,
        endsStream: Bool,
        _ id: HTTP2StreamID
    ) throws(HTTPFault) {
        switch context.service.plan(parsed.request) {
        case .answer(let response, let request):
            bump(context.counters.responsesRefused)
            context.service.accessLog?(
                AccessRecord(refused: request, response, isHTTP2: true, isTLS: request.isTLS)
            )
            write(response, method: request.method, id, hasMore: !endsStream)
        case .handle(let route, let request):
            if endsStream { return carryOut(route, request, id) }
            let bytesMax = route.bodyBytesMax ?? settings.bodyBytesMax
            if let length = parsed.contentLength, length > bytesMax {
                throw .bodyTooLarge(bytesMax: bytesMax)
            }
            guard !route.streamsBody else {
                return try beginStream(request, to: route, bytesMax, id)
            }
            let intake = BodyIntake(
                request,
                .handle(route),
                framing: .length(bytesMax),
                bytesMax: bytesMax,
                keepsAlive: true,
                context
            )
            // A few bytes unfold to a whole head, which waits here for its body.
            try intake.holdHead(context)
            let stream = Stream(id, .body(intake), context)
            streams[id] = stream
            armTimeout(stream)
        }
    }

    /// The handler has the request at once, and takes the body as it comes.
    private func beginStream(
        _ planned: HTTPRequest,
        to route: HTTPRoute,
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
        let intake = BodyIntake(
            request,
            .stream(incoming),
            framing: .length(bytesMax),
            bytesMax: bytesMax,
            keepsAlive: true,
            context
        )
        do throws(HTTPFault) { try intake.holdStream(context) } catch {
            exchange.cutOff()
            throw error
        }
        let stream = Stream(id, .receiving(exchange, intake), context)
        streams[id] = stream
        armTimeout(stream)
        request.incoming = incoming
        route.handle(request, Responder(exchange))
    }

    private func receive(_ data: HTTP2Frame.FramePayload.Data, _ id: HTTP2StreamID) {
        guard let stream = streams[id], case .byteBuffer(let buffer) = data.data else { return }
        let intake: BodyIntake
        let exchange: Exchange?
        switch stream.stage {
        case .body(let found): (intake, exchange) = (found, nil)
        case .receiving(let handled, let found): (intake, exchange) = (found, handled)
        case .answering, .writing: return
        }
        let fits = intake.received + buffer.readableBytes <= intake.bytesMax
        do throws(HTTPFault) {
            guard fits else { throw .bodyTooLarge(bytesMax: intake.bytesMax) }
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
            exchange?.cutOff()
            return refuse(error, id, hasMore: !data.endStream, template: intake.request.template)
        }
        guard data.endStream else { return }
        if let exchange { endBody(intake, stream, for: exchange) } else { endBody(intake, stream) }
    }

    private func endBody(_ intake: BodyIntake, _ stream: Stream, for exchange: Exchange) {
        context.service.releaseBody(intake)
        exchange.requestBodyBytes = intake.received
        stream.stage = .answering(exchange)
    }

    private func endBody(_ intake: BodyIntake, _ stream: Stream) {
        context.service.releaseBody(intake)
        guard case .handle(let route) = intake.purpose else { return }
        var request = intake.request
        request.body = intake.takeBody()
        carryOut(route, request, stream.id)
    }

    private func carryOut(_ route: HTTPRoute, _ request: HTTPRequest, _ id: HTTP2StreamID) {
        let exchange = Exchange(
            request,
            on: self,
            context: context,
            streamID: Int(id),
            keepsAlive: true
        )
        streams[id] = Stream(id, .answering(exchange), context)
        route.handle(request, Responder(exchange))
    }

    // MARK: flow control

    /// Gives back what the streams have taken, half a window at a time.
    private func widen(_ event: NIOHTTP2WindowUpdatedEvent) {
        guard let size = event.inboundWindowSize else { return }
        let isRoot = event.streamID == .rootStream
        let target = isRoot ? settings.connectionWindowBytes : settings.streamWindowBytes
        guard size <= target / 2 else { return }
        if !isRoot {
            guard let stream = streams[event.streamID] else { return }
            switch stream.stage {
            case .body: break
            case .receiving(_, let intake):
                stream.window = size
                guard !intake.isHeldUp else { return }
            case .answering, .writing: return
            }
        }
        write(.windowUpdate(windowSizeIncrement: target - size), event.streamID)
    }

    // MARK: time-outs

    func armTimeout(_ stream: Stream) {
        context.wheel.schedule(self, at: dueTick(stream))
    }

    private func dueTick(_ stream: Stream) -> Int {
        switch stream.stage {
        case .body(let intake): intake.pace.dueTick(context)
        case .receiving(_, let intake): intake.isHeldUp ? .max : intake.pace.dueTick(context)
        case .writing: stream.isAwaited ? .max : stream.pace.dueTick(context)
        case .answering: .max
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
                exchange.cutOff()
                refuse(.tooSlow, stream.id, hasMore: true, template: intake.request.template)
            case .writing:
                // Its window is in the client's hand, and so is the memory of all its streams.
                channelContext?.close(promise: nil)
                return tick + context.ticks(1_000)
            case .answering:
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

extension HTTP2Connection: ChannelInboundHandler {
    typealias InboundIn = HTTP2Frame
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
        case .answering(let exchange): exchange.cutOff()
        case .body(let intake): context.service.releaseBody(intake)
        case .receiving(let exchange, let intake):
            context.service.releaseBody(intake)
            exchange.cutOff()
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

    func userInboundEventTriggered(context channelContext: ChannelHandlerContext, event: Any) {
        switch event {
        case let event as NIOHTTP2WindowUpdatedEvent:
            context.batch { widen(event) }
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
        // The codec has already told the peer about its own stream errors; the rest is fatal.
        if error is NIOHTTP2Errors.StreamError { return }
        channelContext.close(promise: nil)
    }
}
