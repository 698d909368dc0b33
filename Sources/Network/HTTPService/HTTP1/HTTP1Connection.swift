import NIOCore
import Primitives

/// The channel handler for one HTTP/1 connection.
///
/// Parsing, limits, response ordering and writing share one handler, so that a connection with an
/// idle long poll costs little more than its socket.
///
/// A client that closes its sending side may still expect a response (`printf … | nc -N`), but a
/// long poll must detect a client that has disconnected, and the two cases are indistinguishable.
/// The end of input therefore triggers the handler's `onClose`, and a response that follows soon is
/// still sent.
final class HTTP1Connection: WheelEntry {
    enum Stage {
        /// Waiting for or reading a request head. Any other stage can follow.
        case head
        /// Buffering a request body. Followed by `responding`, `head` or `ending`.
        case body(RequestBodyReader)
        /// Streaming a request body to a handler. Followed by `responding` when the body is
        /// complete, or by `ending` if the handler responds earlier.
        case receiving(Exchange, RequestBodyReader)
        /// A handler is processing the request, and further input is buffered. Followed by
        /// `writing`, `head` or `ending`.
        case responding(Exchange)
        /// Writing a large body as fast as the client reads it. Followed by `head` or `ending`.
        case writing(PendingResponse)
        /// The last response has been written, and further input is discarded. Followed by
        /// `closed`.
        case ending(bytesDropped: Int)
        case closed
    }

    /// The unwritten part of a large response.
    struct PendingResponse {
        var body: [UInt8]
        /// Counts the body against the response memory budget until this value is released.
        let hold: ResponseReservation?
        var offset: Int
        var transferRate: MinimumTransferRate
        let keepsAlive: Bool
        /// The chunks that follow `body` in a streamed response.
        var pieces: ResponseChunks?
        /// Whether all available data has been written and the source has not yet produced more.
        var isWaitingForSource = false
    }

    let context: LoopContext
    let peer: IPAddress
    let slot: ConnectionSlot?
    let isTLS: Bool
    var wheelPosition = WheelPosition()
    var channelContext: ChannelHandlerContext?
    var stage = Stage.head
    /// The tick at which the stage began or last made progress.
    var since: Int
    /// The input buffer. Unconsumed bytes begin at `inboxStart`.
    var inbox: [UInt8] = []
    var inboxStart = 0
    var scanner = HeadScanner()
    /// Whether the one empty line that may precede the next request has already been skipped.
    var hasSkippedEmptyLine = false
    private var isWorking = false
    /// The number of pipelined requests that may begin before the connection awaits a turn.
    var requestsLeft = LoopContext.requestsPerTurn
    private var isAwaitingTurn = false
    var isFresh = true
    var inputClosed = false
    var isReadPaused = false
    var flushIsDue = false
    /// The response bytes that were written since the last flush.
    var unflushedBytes = 0

    init(context: LoopContext, peer: IPAddress, slot: ConnectionSlot?, isTLS: Bool) {
        self.context = context
        self.peer = peer
        self.slot = slot
        self.isTLS = isTLS
        since = context.wheel.tick
    }

    var settings: HTTPSettings { _read { yield context.settings } }
    var isClosed: Bool { if case .closed = stage { true } else { false } }

    /// Whether the connection may produce more output.
    ///
    /// The channel's own flag ignores the bytes that the TLS handler buffers until the next flush.
    var isWritable: Bool {
        unflushedBytes < Self.unflushedBytesMax && channelContext?.channel.isWritable == true
    }

    static let unflushedBytesMax = 96 * 1024

    // MARK: Processing

    /// Processes as much of the buffered input as possible.
    func work() {
        guard !isWorking else { return }
        isWorking = true
        while step() {}
        isWorking = false
        compactInbox()
        settle()
    }

    private func step() -> Bool {
        switch stage {
        case .head: hasTurn() && readHead()
        case .body(let intake): readBody(intake)
        case .receiving(let exchange, let intake): readBody(intake, for: exchange)
        case .responding, .writing, .ending, .closed: false
        }
    }

    /// Returns whether the next request may begin now. Otherwise, it begins in the next turn.
    private func hasTurn() -> Bool {
        guard requestsLeft == 0, inboxStart < inbox.count else { return true }
        guard !isAwaitingTurn, let loop = channelContext?.eventLoop else { return false }
        isAwaitingTurn = true
        context.awaitTurn(on: loop) { [self] in
            (requestsLeft, isAwaitingTurn) = (LoopContext.requestsPerTurn, false)
            work()
        }
        return false
    }

    /// Schedules the timeout for an incomplete request, or closes the connection if its input has
    /// ended.
    private func settle() {
        switch stage {
        case .head:
            if inputClosed, isWritable, !isAwaitingTurn {
                return end(lingers: false, flushed: nil)
            }
            if !inbox.isEmpty || isFresh { armTimeout() }
        case .body, .receiving:
            if inputClosed { close() }
        case .responding, .writing, .ending, .closed:
            break
        }
        resumeReading()
    }

    private func compactInbox() {
        if inboxStart == inbox.count {
            // An idle connection holds no buffer.
            inbox = []
        } else if inboxStart > 0 {
            inbox.removeFirst(inboxStart)
        }
        inboxStart = 0
    }

    // MARK: Timeouts

    func armTimeout() {
        context.wheel.schedule(self, at: dueTick())
    }

    func dueTick() -> Int {
        let milliseconds: Int
        switch stage {
        case .head:
            milliseconds =
                inbox.isEmpty && !isFresh
                ? settings.idleTimeoutMilliseconds : settings.headTimeoutMilliseconds
        case .body(let intake):
            return intake.transferRate.dueTick(context)
        case .receiving(_, let intake):
            return intake.isBackpressured ? .max : intake.transferRate.dueTick(context)
        case .responding:
            guard inputClosed else { return .max }
            milliseconds = settings.halfClosedMilliseconds
        case .writing(let outflow):
            return outflow.isWaitingForSource ? .max : outflow.transferRate.dueTick(context)
        case .ending:
            milliseconds = settings.lingerMilliseconds
        case .closed:
            return .max
        }
        return since + context.ticks(milliseconds) + 1
    }

    func wake(at tick: Int) -> Int? {
        guard !isClosed else { return nil }
        let due = dueTick()
        guard tick >= due else { return due }
        bump(context.counters.timeouts)
        since = tick
        switch stage {
        case .head where !inbox.isEmpty && isWritable:
            refuse(.tooSlow)
        case .body(let intake):
            context.service.releaseBody(intake)
            refuse(.tooSlow, template: intake.request.template)
        case .receiving(let exchange, let intake):
            refuse(exchange, intake, .tooSlow)
        case .head, .responding, .writing, .ending:
            close()
        case .closed:
            return nil
        }
        return isClosed ? nil : max(dueTick(), tick + 1)
    }

    func drain() {
        if case .head = stage, inbox.isEmpty { end(lingers: false, flushed: nil) }
    }

    func terminate() {
        close()
    }
}
