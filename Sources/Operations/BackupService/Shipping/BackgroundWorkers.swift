import Dispatch
import Platform
import Primitives
import Synchronization

/// The threads that do one kind of work on a backup target, so that this work does not delay the
/// backup of log entries.
final class BackgroundWorkers: Sendable {
    private struct State {
        var running = 0
        var failure: String?
        var retryAt = MonotonicTime.zero
    }

    private let state = Mutex(State())
    private let group: DispatchGroup
    private let retryMilliseconds: UInt64

    init(in group: DispatchGroup, retrySeconds: Int) {
        self.group = group
        retryMilliseconds = UInt64(retrySeconds) * 1_000
    }

    /// The last error, until a retry has succeeded.
    var failure: String? { state.withLock { $0.failure } }

    /// Starts workers until `count` are running. It starts none during the pause after an error.
    ///
    /// - Parameter step: Does one unit of work, or returns false if there is none. Each worker
    ///   repeats it until it returns false or throws.
    func run(count: Int = 1, _ step: @escaping @Sendable () throws -> Bool) {
        let added = state.withLock { state in
            let added = state.retryAt <= MonotonicTime.now ? max(count - state.running, 0) : 0
            state.running += added
            return added
        }
        for _ in 0..<added {
            DispatchQueue(label: "wbl-backup-worker", qos: .utility).async(group: group) { [self] in
                work(step)
            }
        }
    }

    private func work(_ step: () throws -> Bool) {
        do {
            while try step() { clearFailure() }
        } catch {
            let retryAt = MonotonicTime.now.adding(milliseconds: retryMilliseconds)
            state.withLock { ($0.failure, $0.retryAt) = ("\(error)", retryAt) }
        }
        let isLast = state.withLock { state in
            state.running -= 1
            return state.running == 0
        }
        if isLast { clearFailure() }
    }

    private func clearFailure() {
        state.withLock { if $0.retryAt <= MonotonicTime.now { $0.failure = nil } }
    }
}
