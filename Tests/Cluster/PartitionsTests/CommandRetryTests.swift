import Homeserver
import MatrixModel
import Partitions
import Primitives
import TestLiterals
import Testing

@Suite("Sending a command until it is answered")
struct CommandRetryTests {
    @Test("An answer or a refusal is the last word, and nobody looks at a clock for it")
    func answered() {
        var retry = CommandRetry(patienceMilliseconds: 10_000)
        func clock() -> MonotonicTime {
            Issue.record("the clock was read")
            return .zero
        }
        let answer = retry.step(after: .answered(.event("$e"), LogIndex(4)), now: clock())
        #expect(answer == .answer(.event("$e")))
        let refusal = retry.step(after: .rejected(.forbidden("no")), now: clock())
        #expect(refusal == .reject(.forbidden("no")))
    }

    @Test("It is sent again after ever longer pauses until patience ends, and then says why")
    func patience() {
        var retry = CommandRetry(patienceMilliseconds: 10_000)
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

    @Test("Whoever has no patience is told at once")
    func impatient() {
        var retry = CommandRetry(patienceMilliseconds: 1)
        let step = retry.step(after: .unavailable("no leader"), now: .zero)
        #expect(step == .giveUp("no leader"))
    }
}
