package import Homeserver
package import MatrixModel
package import Primitives

/// The retry policy for a command, used by gateways and simulated clients.
///
/// A command takes effect at most once per ID, however often it is sent. The sender therefore
/// resends it with exponential backoff until it receives a result or the timeout expires.
package struct CommandRetry: Sendable {
    /// The action to take after an attempt.
    package enum Step: Hashable, Sendable {
        case result(CommandResult)
        case reject(MatrixError)
        /// Resend the same command after at least this delay.
        case sendAgain(afterMilliseconds: UInt64)
        /// The command did not take effect, or its outcome is unknown. The text gives the reason,
        /// for the diagnostic log.
        case giveUp(String)
    }

    private let timeoutMilliseconds: UInt64
    private var backoff = Backoff(from: 5, to: 500)
    /// Set at the first failure. Most commands never fail and so never read the clock.
    private var deadline: MonotonicTime?

    /// - Parameter timeoutMilliseconds: How long to keep retrying after the first failed attempt.
    package init(timeoutMilliseconds: UInt64) {
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    /// Returns the next step after an attempt has ended with `outcome`.
    package mutating func step(
        after outcome: CommandOutcome,
        now: @autoclosure () -> MonotonicTime
    ) -> Step {
        let reason: String
        switch outcome {
        case .completed(let result, _): return .result(result)
        case .rejected(let error): return .reject(error)
        case .unavailable(let text): reason = text
        case .outcomeUnknown: reason = ""
        }
        let now = now()
        let deadline = self.deadline ?? now.adding(milliseconds: timeoutMilliseconds)
        self.deadline = deadline
        let pause = backoff.first
        guard now.adding(milliseconds: pause) < deadline else { return .giveUp(reason) }
        return .sendAgain(afterMilliseconds: backoff.next())
    }
}
