import HTTPService
import Platform
import Synchronization

/// The lines of one answer, sent as they come. Whoever says them never waits for the client: of progress that was not
/// taken yet, the latest is kept.
final class AnswerLines: Sendable {
    /// So often an empty line tells proxies and the client that the command still runs.
    private static let pulseMilliseconds: UInt64 = 10_000
    private static let headers = [
        HTTPHeader("Content-Type", "application/x-ndjson"), HTTPHeader("Cache-Control", "no-store"),
        HTTPHeader("X-Accel-Buffering", "no"),
    ]

    private struct State {
        /// Nil once the answer has begun.
        var responder: Responder?
        var waiting: [UInt8]?
        var isOver = false
        var take: BodySource.Take?
    }

    private let state: Mutex<State>
    private let alarms: Alarms

    init(to responder: Responder, _ alarms: Alarms) {
        state = Mutex(State(responder: responder))
        self.alarms = alarms
        pulse()
    }

    private func pulse() {
        alarms.schedule(afterMilliseconds: Self.pulseMilliseconds) { [weak self] in
            guard let self, !state.withLock({ $0.isOver }) else { return }
            say("")
            pulse()
        }
    }

    func say(_ line: String, isLast: Bool = false) {
        let bytes = Array((line + "\n").utf8)
        let responder = state.withLock { state -> Responder? in
            guard !state.isOver else { return nil }
            state.waiting = isLast ? (state.waiting ?? []) + bytes : bytes
            state.isOver = isLast
            return state.responder.take()
        }
        guard let responder else { return handOver() }
        let source = BodySource(count: nil) { [self] take in
            state.withLock { $0.take = take }
            handOver()
        }
        var response =
            isLast
            ? HTTPResponse(status: 200, headers: Self.headers, body: bytes)
            : HTTPResponse(headers: Self.headers, source: source)
        // It may hold a password.
        response.mayBePacked = false
        responder.respond(response)
    }

    private func handOver() {
        let due = state.withLock { state -> (take: BodySource.Take, piece: [UInt8])? in
            guard state.waiting != nil || state.isOver, let take = state.take.take() else {
                return nil
            }
            return (take, state.waiting.take() ?? [])
        }
        if let due { due.take(due.piece) }
    }
}
