package import Primitives

package struct ContactLimits: Sendable, Equatable {
    /// A copy this fresh is as good as the leader's.
    package var freshMilliseconds: UInt64 = 1_000
    /// Beyond it nobody is let in on the word of this node alone.
    package var lostMilliseconds: UInt64 = 10_000
    package init() {}
}

/// How far tokens that a node remembers may be trusted, by how fresh its copy of their accounts' partition is
/// known to be: a token that was revoked elsewhere ends here as soon as this node hears of it, and at the
/// latest when it has heard nothing for too long. One for each partition; no clock, lock or node in it.
///
/// A *lag* is the number of milliseconds since this node last had all of the partition.
package struct AccountContact<Waiter: Sendable>: Sendable {
    package enum Step: Sendable {
        /// What is remembered holds.
        case holds
        /// The waiter is kept until a question to the leader ends.
        case wait
        /// The same, and the question begins with it.
        case ask
    }

    /// A question to the leader that is under way.
    private struct Inquiry: Sendable {
        let began: MonotonicTime
        var waiters: [Waiter]
    }

    private let limits: ContactLimits
    /// When the last question began that was answered: by then nothing was missing.
    private var heard: MonotonicTime?
    private var inquiry: Inquiry?

    package init(_ limits: ContactLimits) { self.limits = limits }

    private func age(_ lag: UInt64, _ now: MonotonicTime) -> UInt64 {
        min(lag, heard.map { now.milliseconds(since: $0) } ?? .max)
    }

    package func isLost(lag: UInt64, now: MonotonicTime) -> Bool {
        age(lag, now) > limits.lostMilliseconds
    }

    /// Somebody comes with a token that is remembered.
    package mutating func check(_ waiter: Waiter, lag: UInt64, now: MonotonicTime) -> Step {
        if age(lag, now) < limits.freshMilliseconds { return .holds }
        let isFirst = inquiry == nil
        if isFirst { inquiry = Inquiry(began: now, waiters: []) }
        inquiry?.waiters.append(waiter)
        return isFirst ? .ask : .wait
    }

    /// The question that began then was answered, or nobody waits for that any longer. An answer that comes
    /// late counts for those who come after it.
    /// - Returns: who waited for it, and whether what is remembered holds.
    package mutating func end(
        _ began: MonotonicTime,
        isAnswered: Bool,
        lag: UInt64,
        now: MonotonicTime
    ) -> (waiters: [Waiter], holds: Bool) {
        if isAnswered { heard = max(heard ?? .zero, began) }
        guard let inquiry, inquiry.began == began else { return ([], false) }
        self.inquiry = nil
        return (inquiry.waiters, !isLost(lag: lag, now: now))
    }
}
