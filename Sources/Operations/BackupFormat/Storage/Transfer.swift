import Dispatch
import Synchronization

/// A single background upload to or download from a backup target.
final class Transfer: Sendable {
    private struct State {
        var name: String?
        var failure: (any Error)?
    }

    private let state = Mutex(State())
    private let group = DispatchGroup()

    /// Starts a transfer. No other transfer may be in flight.
    func begin(_ name: String, _ body: @escaping @Sendable () throws -> Void) {
        state.withLock { $0 = State(name: name) }
        DispatchQueue.global(qos: .utility).async(group: group) { [self] in
            do { try body() } catch { state.withLock { $0.failure = error } }
        }
    }

    /// Waits for the transfer and returns its file name, or nil if there was none since the last
    /// call. Throws if the transfer failed.
    @discardableResult
    func finish() throws -> String? {
        group.wait()
        let ended = state.withLock { state in
            defer { state = State() }
            return state
        }
        if let failure = ended.failure { throw failure }
        return ended.name
    }
}
