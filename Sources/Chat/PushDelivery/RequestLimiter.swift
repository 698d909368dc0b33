import Egress
import Homeserver
import MatrixModel
import Primitives

/// The next request of a pusher that has something to send.
struct PushRequest {
    let user: UserID
    let id: PusherID
    let serial: UInt64
    let url: NetworkURL

    fileprivate var scopes: [RequestLimiter.Scope] { [.user(user), .gateway(url)] }
}

/// Limits on the concurrent push requests of each user and to each gateway. Each limit has a FIFO
/// queue of the pushers that wait for it.
struct RequestLimiter {
    fileprivate enum Scope: Hashable {
        /// A request outlives a pusher that is replaced, so the limit on pushers is not enough.
        case user(UserID)
        /// Without this limit, a message in a large room would open a connection for every phone.
        case gateway(NetworkURL)

        var requestsMax: Int {
            switch self {
            case .user: SetPusher.perUserMax
            case .gateway: 2 * SetPusher.perUserMax
            }
        }
    }

    private struct Usage {
        var inFlight = 0
        var waiting: ArraySlice<PushRequest> = []
    }

    /// The scopes that have requests in flight.
    private var usage: [Scope: Usage] = [:]

    private func isFull(_ scope: Scope) -> Bool { usage[scope]?.inFlight == scope.requestsMax }

    /// Queues a request and returns true, unless the request may begin now.
    mutating func enqueueIfFull(_ request: PushRequest) -> Bool {
        guard let scope = request.scopes.first(where: isFull) else { return false }
        usage[scope]?.waiting.append(request)
        return true
    }

    mutating func begin(_ request: PushRequest) {
        for scope in request.scopes {
            precondition(!isFull(scope), "too many push requests are in flight")
            usage[scope, default: Usage()].inFlight += 1
        }
    }

    /// Ends a request. The caller must then call `dequeue(after:)` until it returns nil.
    mutating func end(_ request: PushRequest) {
        for scope in request.scopes { usage[scope]?.inFlight -= 1 }
    }

    /// Returns the next request that has waited for one of the limits of `ended`, if it has room.
    mutating func dequeue(after ended: PushRequest) -> PushRequest? {
        // The gateway comes first, so that a user's next request does not overtake other users.
        for scope in ended.scopes.reversed() where !isFull(scope) {
            if let next = usage[scope]?.waiting.popFirst() { return next }
            if usage[scope]?.inFlight == 0 { usage[scope] = nil }
        }
        return nil
    }
}
