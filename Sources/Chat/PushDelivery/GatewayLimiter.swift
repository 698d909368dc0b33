import Egress
import Homeserver
import MatrixModel

/// A limit on the concurrent requests to each push gateway, with a FIFO queue of the pushers that
/// wait for one. Without it, a message in a large room would open a connection for every phone.
struct GatewayLimiter {
    /// One user's pushers can occupy only half of these requests.
    static let requestsMax = 2 * SetPusher.perUserMax

    /// A pusher that has something to send.
    struct Waiter {
        let user: UserID
        let id: PusherID
        let serial: UInt64
    }

    private struct Gateway {
        var requests = 0
        var waiters: ArraySlice<Waiter> = []
    }

    /// The gateways that have requests in flight.
    private var gateways: [EgressURL: Gateway] = [:]

    func isFull(_ url: EgressURL) -> Bool { gateways[url]?.requests == Self.requestsMax }

    mutating func enqueue(_ waiter: Waiter, for url: EgressURL) {
        gateways[url, default: Gateway()].waiters.append(waiter)
    }

    mutating func beginRequest(to url: EgressURL) {
        precondition(!isFull(url), "a push gateway has too many requests")
        gateways[url, default: Gateway()].requests += 1
    }

    /// Ends a request. The caller must then call `dequeue` until it returns nil.
    mutating func endRequest(to url: EgressURL) { gateways[url]?.requests -= 1 }

    /// Returns the pusher that has waited longest, or nil if none waits or the gateway is full.
    mutating func dequeue(for url: EgressURL) -> Waiter? {
        guard !isFull(url) else { return nil }
        if let waiter = gateways[url]?.waiters.popFirst() { return waiter }
        if gateways[url]?.requests == 0 { gateways[url] = nil }
        return nil
    }
}
