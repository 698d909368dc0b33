package import Primitives

/// A measure of the time for which a node has been healthy without interruption.
///
/// A node that is ready but fails many requests is not healthy.
package struct HealthyTime: Sendable {
    /// The numbers of responses, and of server errors among them, since the node started.
    package typealias Responses = (total: UInt64, serverErrors: UInt64)

    /// The error rate is raised if a window has this many server errors, and they exceed this
    /// share of its responses.
    private static let errorsMin: UInt64 = 20
    private static let errorPercentMax: UInt64 = 5
    private static let windowMilliseconds: UInt64 = 600_000

    private var since: MonotonicTime?
    private var window: (end: MonotonicTime, start: Responses) = (.zero, (0, 0))

    package init() {}

    /// Records the state of the node, and returns the healthy time in seconds.
    package mutating func update(
        isHealthy: Bool,
        responses: Responses,
        at now: MonotonicTime
    ) -> UInt32 {
        var isFailing = false
        if since == nil || now >= window.end {
            let errors = responses.serverErrors - window.start.serverErrors
            let total = responses.total - window.start.total
            isFailing = errors >= Self.errorsMin && errors * 100 > total * Self.errorPercentMax
            window = (now.adding(milliseconds: Self.windowMilliseconds), responses)
        }
        since = isHealthy && !isFailing ? since ?? now : nil
        return UInt32(clamping: now.nanoseconds(since: since ?? now) / 1_000_000_000)
    }
}
