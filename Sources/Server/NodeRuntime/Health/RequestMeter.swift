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
