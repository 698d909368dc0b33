import NIOCore

/// A connection whose writes can be flushed later.
protocol Flushable: AnyObject {
    func flushWritten()
}

/// The state that the connections of one event loop share. It is confined to that loop.
final class LoopContext {
    let service: ServiceCore
    let mailbox: LoopMailbox
    let wheel = TimerWheel()
    /// The serialised `Date` and common header fields of every response.
    private(set) var fixedFields: [UInt8] = []
    private(set) var date = ""
    private var dateSecond: Int64 = -1
    private var batches = 0
    private var written: [any Flushable] = []
    private var turns = CircularBuffer<() -> Void>()

    /// The number of requests that a connection may have answered at once before it awaits a turn.
    static let requestsPerTurn = 8

    var counters: LoopCounters { mailbox.counters }
    var settings: HTTPSettings { _read { yield service.settings } }

    init(service: ServiceCore, mailbox: LoopMailbox) {
        self.service = service
        self.mailbox = mailbox
        refreshDate()
    }

    func ticks(_ milliseconds: Int) -> Int {
        (milliseconds + service.settings.tickMilliseconds - 1) / service.settings.tickMilliseconds
    }

    /// The current time of the timer wheel.
    var microseconds: Int { wheel.tick * service.settings.tickMilliseconds * 1_000 }

    func advance() {
        refreshDate()
        batch { wheel.advance() }
    }

    /// Runs `body` and then flushes each connection that it wrote to once.
    func batch(_ body: () -> Void) {
        batches += 1
        body()
        batches -= 1
        guard batches == 0, !written.isEmpty else { return }
        let flushes = written
        written.removeAll(keepingCapacity: true)
        for connection in flushes { connection.flushWritten() }
    }

    /// Flushes the connection now, or at the end of the current batch.
    func flushSoon(_ connection: any Flushable) {
        if batches == 0 { connection.flushWritten() } else { written.append(connection) }
    }

    /// Runs `resume` after the connections that asked earlier. The loop polls its sockets between
    /// two turns, so that a client cannot occupy it with requests that need no queue.
    func awaitTurn(on loop: any EventLoop, _ resume: @escaping () -> Void) {
        turns.append(resume)
        if turns.count == 1 { scheduleTurn(on: loop) }
    }

    private func scheduleTurn(on loop: any EventLoop) {
        _ = loop.assumeIsolated().scheduleTask(in: .microseconds(200)) { [self] in
            batch { turns.first?() }
            _ = turns.popFirst()
            if !turns.isEmpty { scheduleTurn(on: loop) }
        }
    }

    private func refreshDate() {
        let second = HTTPDate.now()
        guard second != dateSecond else { return }
        dateSecond = second
        date = HTTPDate.text(second)
        fixedFields = Array("Date: \(date)\r\n".utf8) + service.commonFieldBytes
    }
}
