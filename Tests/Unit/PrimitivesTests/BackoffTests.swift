import Primitives
import Testing

@Suite("Backoff")
struct BackoffTests {
    @Test("The delays double until they reach the limit, whether they are counted or consumed")
    func series() {
        var backoff = Backoff(from: 250, to: 2_001)
        let expected: [UInt64] = [250, 500, 1_000, 2_000, 2_001, 2_001]
        let counted = (1...6).map { backoff.delay(afterFailures: $0) }
        let consumed = (1...6).map { _ in backoff.next() }
        #expect(counted == expected)
        #expect(consumed == expected)
    }

    @Test("No number of failures overflows the delay", arguments: [63, 64, 65, 1_000, UInt64.max])
    func overflow(count: UInt64) {
        #expect(Backoff(from: 500, to: 60_000).delay(afterFailures: count) == 60_000)
        #expect(Backoff(from: 500, to: .max).delay(afterFailures: count) == UInt64.max)
    }

    @Test("Zero failures count as one")
    func noFailure() { #expect(Backoff(from: 5, to: 500).delay(afterFailures: UInt64.zero) == 5) }

    @Test("The limit also applies to the first delay")
    func lowLimit() { #expect(Backoff(from: 1_000, to: 300).first == 300) }
}
