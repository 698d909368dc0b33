import Synchronization

/// An outbound request in progress. Only its first result is delivered.
package final class EgressCall: Sendable {
    private struct State {
        var done: EgressClient.Done?
        /// The actions to run when the request finishes.
        var cleanups: [@Sendable () -> Void] = []
    }

    private let state: Mutex<State>
    /// Whether a chunk has been delivered since the last timeout check.
    let hasReceivedData = Atomic(false)

    init(_ done: @escaping EgressClient.Done) { state = Mutex(State(done: done)) }

    /// Closes the request's connection and fails the request, unless it has already finished.
    package func cancel() { end(.failure(.cancelled)) }

    var isFinished: Bool { state.withLock { $0.done == nil } }

    func end(_ result: Result<EgressResponse, EgressFailure>) {
        let ended = state.withLock { state -> State in
            defer { state = State() }
            return state
        }
        // The cleanups use the event loop, which the receiver of the result may stop.
        for body in ended.cleanups { body() }
        ended.done?(result)
    }

    func fail(_ error: any Error) {
        end(.failure(error as? EgressFailure ?? .unreachable(String(describing: error))))
    }

    /// Runs `body` when the request finishes, or immediately if it already has.
    func whenFinished(_ body: @escaping @Sendable () -> Void) {
        let isFinished = state.withLock { state in
            if state.done != nil { state.cleanups.append(body) }
            return state.done == nil
        }
        if isFinished { body() }
    }
}
