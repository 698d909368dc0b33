package import Platform
package import Primitives
import Synchronization

/// The counters of one event loop. Only that loop writes them, and any thread may read them.
final class LoopCounters: Sendable {
    let connectionsOpen = Atomic<Int>(0)
    let connectionsAccepted = Atomic<Int>(0)
    let requestsInFlight = Atomic<Int>(0)
    let requests = Atomic<Int>(0)
    let responsesRefused = Atomic<Int>(0)
    let bytesReceived = Atomic<Int>(0)
    let bytesSent = Atomic<Int>(0)
    let timeouts = Atomic<Int>(0)
    let tlsFailures = Atomic<Int>(0)
}

/// Increments a counter that has a single writer, without an atomic read-modify-write instruction.
@inline(__always)
func bump(_ counter: borrowing Atomic<Int>, by amount: Int = 1) {
    counter.store(counter.load(ordering: .relaxed) &+ amount, ordering: .relaxed)
}

/// A snapshot of the HTTP server's counters and gauges.
package struct HTTPStatistics: Sendable, Equatable {
    package var connectionsOpen = 0
    package var connectionsAccepted = 0
    /// Connections that were closed immediately because of a connection limit.
    package var connectionsRefused = 0
    /// Requests that were dispatched to a handler and have no response yet.
    package var requestsInFlight = 0
    package var requests = 0
    /// Requests that the server rejected itself as malformed, unknown, too large or too slow.
    package var requestsRefused = 0
    package var bytesReceived = 0
    package var bytesSent = 0
    package var timeouts = 0
    package var tlsFailures = 0
    /// Bytes of request bodies still being received.
    package var bodyBytesInFlight = 0
    /// Bytes of large responses that clients have not yet read.
    package var responseBytesInFlight = 0

    mutating func add(_ counters: LoopCounters) {
        connectionsOpen += counters.connectionsOpen.load(ordering: .relaxed)
        connectionsAccepted += counters.connectionsAccepted.load(ordering: .relaxed)
        requestsInFlight += counters.requestsInFlight.load(ordering: .relaxed)
        requests += counters.requests.load(ordering: .relaxed)
        requestsRefused += counters.responsesRefused.load(ordering: .relaxed)
        bytesReceived += counters.bytesReceived.load(ordering: .relaxed)
        bytesSent += counters.bytesSent.load(ordering: .relaxed)
        timeouts += counters.timeouts.load(ordering: .relaxed)
        tlsFailures += counters.tlsFailures.load(ordering: .relaxed)
    }
}

/// An access log entry for one request. It contains the route template, but no path, query or
/// token.
package struct AccessRecord: Sendable {
    /// The status of a slow request whose client disconnected before the response, as in nginx.
    package static let abandonedStatus = 499

    package let id: RequestID
    package let method: HTTPMethod
    /// The route template, or an empty string if no route matched.
    package let template: String
    package let status: Int
    package let requestBodyBytes: Int
    package let responseBodyBytes: Int
    /// The time from dispatching the request to sending the response.
    package let durationNanoseconds: UInt64
    package let remoteAddress: IPAddress
    package let isHTTP2: Bool
    package let isTLS: Bool
    /// The account that the handler authenticated, if any.
    package var account: String?
    /// The time in each stage, or nil if the server rejected the request itself.
    package var stages: RequestTrace.Durations?
}
