import Homeserver
import MatrixModel
import Partitions
import Primitives
import TestLiterals
import Testing

/// Tests of the retry and back-off policy for commands.
@Suite("Command retries")
struct CommandRetryTests {
    @Test("A result or a rejection ends the retries without reading the clock")
    func finalOutcome() {
        var retry = CommandRetry(timeoutMilliseconds: 10_000)
        func clock() -> MonotonicTime {
            Issue.record("the clock was read")
            return .zero
        }
        let success = retry.step(after: .completed(.event("$e"), LogIndex(4)), now: clock())
        #expect(success == .result(.event("$e")))
        let rejection = retry.step(after: .rejected(.forbidden("no")), now: clock())
        #expect(rejection == .reject(.forbidden("no")))
    }

    @Test(
        "A command is retried with exponential back-off until the timeout, then fails with the reason"
    )
    func backoff() {
        var retry = CommandRetry(timeoutMilliseconds: 10_000)
        let began = MonotonicTime(nanoseconds: 77)
        var now = began
        var pauses: [UInt64] = []
        while true {
            let outcome: CommandOutcome =
                pauses.count % 2 == 0 ? .outcomeUnknown : .unavailable("no leader")
            let step = retry.step(after: outcome, now: now)
            guard case .sendAgain(let pause) = step else {
                #expect(step == .giveUp(pauses.count % 2 == 0 ? "" : "no leader"))
                break
            }
            pauses.append(pause)
            now = now.adding(milliseconds: pause)
        }
        #expect(pauses.prefix(8) == [5, 10, 20, 40, 80, 160, 320, 500])
        #expect(pauses.dropFirst(7).allSatisfy { $0 == 500 })
        #expect(now < began.adding(milliseconds: 10_000))
        #expect(now > began.adding(milliseconds: 9_000))
    }

    @Test("A command with a minimal timeout fails without a retry")
    func immediateTimeout() {
        var retry = CommandRetry(timeoutMilliseconds: 1)
        let step = retry.step(after: .unavailable("no leader"), now: .zero)
        #expect(step == .giveUp("no leader"))
    }
}
