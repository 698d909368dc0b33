import Egress
import Homeserver
import MatrixModel
import Primitives

/// The next request of a pusher that has something to send.
struct PushRequest {
    let shard: PushShard
    let user: UserID
    let id: PusherID
    let serial: UInt64
    let url: NetworkURL
    /// The room in whose queue the request waits, or nil for the queue of badge counts.
    var room: RoomID?

    fileprivate var scopes: [RequestLimiter.Scope] { [.user(user), .gateway(url)] }
}

/// Limits on the concurrent push requests of each user and to each gateway. The requests that wait
/// for a limit have one FIFO queue for each room. The queues are served round-robin, so that a
/// message to a large room does not delay other rooms.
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
        private var waiting: [RoomID?: ArraySlice<PushRequest>] = [:]
        /// The keys of `waiting`, in the order in which they are served.
        private var order: ArraySlice<RoomID?> = []

        mutating func enqueue(_ request: PushRequest) {
            if waiting[request.room] == nil { order.append(request.room) }
            waiting[request.room, default: []].append(request)
        }

        mutating func dequeue() -> PushRequest? {
            guard let room = order.popFirst() else { return nil }
            let request = waiting[room]?.popFirst()
            if waiting[room]?.isEmpty == false { order.append(room) } else { waiting[room] = nil }
            return request
        }
    }

    /// The scopes that have requests in flight.
    private var usage: [Scope: Usage] = [:]

    private func isFull(_ scope: Scope) -> Bool { usage[scope]?.inFlight == scope.requestsMax }

    /// Begins a request and returns true, unless a limit is reached. The request then waits once for
    /// each of `rooms`, and `end` returns it when its turn has come.
    mutating func begin(_ request: PushRequest, orWaitIn rooms: () -> Set<RoomID?>) -> Bool {
        let scopes = request.scopes
        guard let full = scopes.first(where: isFull) else {
            for scope in scopes { usage[scope, default: Usage()].inFlight += 1 }
            return true
        }
        var request = request
        for room in rooms() {
            request.room = room
            usage[full]?.enqueue(request)
        }
        return false
    }

    /// Ends a request, and returns the waiting requests that have begun in its place. The caller
    /// must end each of them too.
    mutating func end(_ request: PushRequest) -> [PushRequest] {
        let scopes = request.scopes
        for scope in scopes { usage[scope]?.inFlight -= 1 }
        var begun: [PushRequest] = []
        // The gateway comes first, so that a user's next request does not overtake other users.
        for scope in scopes.reversed() {
            while !isFull(scope), let next = usage[scope]?.dequeue() {
                if begin(next, orWaitIn: { [next.room] }) { begun.append(next) }
            }
            if usage[scope]?.inFlight == 0 { usage[scope] = nil }
        }
        return begun
    }
}
