package import HTTPService
package import Platform
import Synchronization

/// A streaming HTTP response that sends the lines of one admin command as they are produced.
///
/// The producer never waits for the client. If the client has not yet read a progress line, a newer
/// line replaces it.
package final class AdminResponseStream: Sendable {
    /// The interval at which an empty line shows proxies and the client that the command is still
    /// running.
    private static let keepAliveMilliseconds: UInt64 = 10_000
    private static let lineHeaders = [
        HTTPHeader("Content-Type", "application/x-ndjson"), HTTPHeader("Cache-Control", "no-store"),
    ]

    private struct State {
        /// The responder, or nil after the response has started.
        var responder: Responder?
        var waiting: [UInt8]?
        var isFinished = false
        var take: BodySource.ChunkHandler?
    }

    private let state: Mutex<State>
    private let timers: TimerQueue
    private let headers: [HTTPHeader]

    /// Creates a stream. The default headers describe lines of JSON.
    package init(to responder: Responder, _ timers: TimerQueue, headers: [HTTPHeader]? = nil) {
        self.headers = (headers ?? Self.lineHeaders) + [HTTPHeader("X-Accel-Buffering", "no")]
        state = Mutex(State(responder: responder))
        self.timers = timers
        scheduleKeepAlive()
    }

    private func scheduleKeepAlive() {
        timers.schedule(afterMilliseconds: Self.keepAliveMilliseconds) { [weak self] in
            guard let self, !state.withLock({ $0.isFinished }) else { return }
            send("")
            scheduleKeepAlive()
        }
    }

    /// Sends a line, and ends the response after the last one.
    package func send(_ line: String, isLast: Bool = false) {
        let bytes = Array((line + "\n").utf8)
        let responder = state.withLock { state -> Responder? in
            guard !state.isFinished else { return nil }
            state.waiting = isLast ? (state.waiting ?? []) + bytes : bytes
            state.isFinished = isLast
            return state.responder.take()
        }
        guard let responder else { return flush() }
        let source = BodySource(count: nil, chunkBytes: bytes.count) { [self] take in
            state.withLock { $0.take = take }
            flush()
        }
        var response =
            isLast
            ? HTTPResponse(status: 200, headers: headers, body: bytes)
            : HTTPResponse(headers: headers, source: source)
        // Disable compression, because the response can contain a password.
        response.allowsCompression = false
        responder.respond(response)
    }

    private func flush() {
        let due = state.withLock { state -> (take: BodySource.ChunkHandler, piece: [UInt8])? in
            guard state.waiting != nil || state.isFinished, let take = state.take.take() else {
                return nil
            }
            return (take, state.waiting.take() ?? [])
        }
        if let due { due.take(due.piece) }
    }
}
