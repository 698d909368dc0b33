package import HTTPService
package import Observability
import Synchronization

/// The HTTP metrics: response counts by method, route and status, and durations by route. It runs
/// on event loops for every response, so it caches the instruments.
package final class RequestMeter: Sendable {
    private struct Kind: Hashable {
        var method: HTTPMethod
        var template: String
        var status: Int
    }

    private struct Instruments {
        var responses: Counter
        /// Nil for `/sync`, whose duration depends on how long the long poll waits.
        var seconds: Histogram?
        /// Set only for successful responses of the endpoint that sends a message.
        var messages: Counter?
    }

    private let metrics: Metrics
    private let messages: Counter
    /// The cache is bounded by the number of routes and their status codes.
    private let known = Mutex<[Kind: Instruments]>([:])

    package init(_ metrics: Metrics) {
        self.metrics = metrics
        messages = metrics.counter(.messagesSent)
    }

    package func observe(_ record: AccessRecord) {
        let kind = Kind(method: record.method, template: record.template, status: record.status)
        let instruments = known.withLock { known in
            if let found = known[kind] { return found }
            let made = self.make(kind)
            known[kind] = made
            return made
        }
        instruments.responses.add()
        instruments.messages?.add()
        guard record.durationNanoseconds > 0 else { return }
        instruments.seconds?.observe(Double(record.durationNanoseconds) / 1e9)
    }

    /// The statuses that indicate a problem of this node. Statuses 502 and 504 report a problem of
    /// another server, or an upload that has not finished.
    package static let serverErrorStatuses = [500, 503]
    /// The routes on which one client can cause status 503 on a healthy node, with a sync token from
    /// the future, a refresh token of another installation, or by filling the queue for password
    /// hashing. Such a client must not be able to block an upgrade.
    private static let provokableRoutes = [
        "/sync", "/login", "/register", "/refresh", "/warbler/token",
    ]

    /// Returns the number of Matrix API responses since the start, and of the server errors among
    /// them. Requests that arrive before the API has started are not included.
    package static func matrixResponses(
        in metrics: Metrics
    ) -> (total: UInt64, serverErrors: UInt64) {
        var (total, serverErrors): (UInt64, UInt64) = (0, 0)
        for (labels, count) in metrics.counts(of: .httpRequests) {
            let (route, status) = (labels[1], Int(labels[2]) ?? 0)
            guard route.hasPrefix("/_matrix/") else { continue }
            if status == 503, provokableRoutes.contains(where: { route.hasSuffix($0) }) { continue }
            total += count
            if serverErrorStatuses.contains(status) { serverErrors += count }
        }
        return (total, serverErrors)
    }

    private func make(_ kind: Kind) -> Instruments {
        let sendsMessage =
            kind.method == .put && kind.template.hasSuffix("/send/{eventType}/{txnId}")
        return Instruments(
            responses: metrics.counter(
                .httpRequests,
                "\(kind.method)",
                kind.template,
                String(kind.status)
            ),
            seconds: kind.template.hasSuffix("/sync")
                ? nil : metrics.histogram(.httpRequestDuration, kind.template),
            messages: sendsMessage && kind.status == 200 ? messages : nil
        )
    }
}
