package import Homeserver
package import MatrixModel
package import Primitives

/// What whoever sent a command does about its outcome. Under one ID it does once what it does, however
/// often it is sent (architecture 2.2), so it is sent again, after ever longer pauses, until it is answered
/// or patience ends. Gateways go by this, and simulated clients too.
package struct CommandRetry: Sendable {
    package enum Step: Hashable, Sendable {
        case answer(CommandAnswer)
        case reject(MatrixError)
        /// Send the same once more, but not before this has passed.
        case sendAgain(afterMilliseconds: UInt64)
        /// It did not happen, or nobody knows. The text says why, in words for a log.
        case giveUp(String)
    }

    private static let firstPauseMilliseconds: UInt64 = 5
    private static let pauseMillisecondsMax: UInt64 = 500

    private let patienceMilliseconds: UInt64
    private var pauseMilliseconds = CommandRetry.firstPauseMilliseconds
    /// Set at the first failure: most commands never have one, and cost no look at a clock.
    private var deadline: MonotonicTime?

    /// - Parameter patienceMilliseconds: How long it goes on after the first attempt that failed.
    package init(patienceMilliseconds: UInt64) {
        self.patienceMilliseconds = patienceMilliseconds
    }

    package mutating func step(
        after outcome: CommandOutcome,
        now: @autoclosure () -> MonotonicTime
    ) -> Step {
        let why: String
        switch outcome {
        case .answered(let answer, _): return .answer(answer)
        case .rejected(let error): return .reject(error)
        case .unavailable(let text): why = text
        case .outcomeUnknown: why = ""
        }
        let now = now()
        let deadline = self.deadline ?? now.adding(milliseconds: patienceMilliseconds)
        self.deadline = deadline
        let pause = pauseMilliseconds
        guard now.adding(milliseconds: pause) < deadline else { return .giveUp(why) }
        pauseMilliseconds = min(2 * pause, Self.pauseMillisecondsMax)
        return .sendAgain(afterMilliseconds: pause)
    }
}
