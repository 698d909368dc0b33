package import Primitives
import Synchronization

/// The place of one admitted connection in a `ConnectionLimiter`. Any thread may use it.
package final class ConnectionSlot: Sendable {
    private enum State {
        case anonymous
        case assigned(ByteString)
        case released
    }

    private let address: IPAddress
    private let limiter: ConnectionLimiter
    private let state = Mutex(State.anonymous)

    init(of address: IPAddress, in limiter: ConnectionLimiter) {
        self.address = address
        self.limiter = limiter
    }

    /// Counts the connection against a user instead of its address, if the limits allow that. The
    /// first user of a connection keeps it.
    package func assign(to user: ByteString) {
        state.withLock { state in
            if case .anonymous = state, limiter.move(from: address, to: user) {
                state = .assigned(user)
            }
        }
    }

    /// Frees the place when the connection has closed.
    package func release() {
        state.withLock { state in
            switch state {
            case .anonymous: limiter.leave(address)
            case .assigned(let user): limiter.leave(address, as: user)
            case .released: break
            }
            state = .released
        }
    }
}
