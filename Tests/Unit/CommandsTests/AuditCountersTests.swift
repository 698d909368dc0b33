import Commands
import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests of the aggregation of frequent events for the audit log.
@Suite("Audit event counts")
struct AuditCountersTests {
    private func source(
        _ number: UInt64,
        _ outcome: AuditEvent.Outcome = .failed,
        minute: UInt64 = 0
    ) -> AuditCounters.Source {
        .init(
            time: WallTime(milliseconds: minute * 60_000),
            user: "@\(number):t",
            network: "\(number)",
            event: AuditEvent("login", outcome)
        )
    }

    @Test(
        "Failures from many sources over several hours are all counted in a bounded number of entries"
    )
    func bounded() {
        var counters = AuditCounters()
        for one in 0..<5_000 as Range<UInt64> { counters.add(1, source(one, minute: one / 20)) }
        let counted = counters.take(at: .distantFuture)
        #expect(counted.count == 2 * AuditCounters.sourcesMax + 1)
        #expect(counted.values.reduce(0, +) == 5_000)
    }

    @Test("The first count of a source is due at once, and repetitions when the minute has ended")
    func timing() {
        var counters = AuditCounters()
        counters.add(1, source(1))
        #expect(counters.take(at: 1_000) == [source(1): 1])
        counters.add(7, source(1))
        #expect(counters.take(at: 59_999).isEmpty)
        #expect(counters.take(at: 60_000) == [source(1): 7])
        #expect(counters.take(at: .distantFuture).isEmpty)
    }

    @Test("A flood of wrong passwords does not hide the account and network of a denied login")
    func separateBounds() {
        var counters = AuditCounters()
        for one in 0..<500 as Range<UInt64> { counters.add(1, source(one)) }
        counters.add(1, source(999, .refused))
        #expect(counters.take(at: 0)[source(999, .refused)] == 1)
    }
}
