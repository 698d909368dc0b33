import GatewayCore
import Primitives
import TestLiterals
import Testing

/// Tests of the aggregation of failed logins for the audit log.
@Suite("Failed login counts")
struct FailedLoginsTests {
    @Test(
        "Failures from many sources over several hours are all counted in a bounded number of entries"
    )
    func bounded() {
        var failures = FailedLogins()
        for one in 0..<5_000 as Range<UInt64> {
            let time = WallTime(milliseconds: one / 20 * 60_000)
            failures.add(1, .init(time: time, user: "@\(one):t", network: "\(one)"))
        }
        #expect(failures.take(at: 59_999).isEmpty)
        let counted = failures.take(at: .distantFuture)
        #expect(counted.count == 2 * FailedLogins.sourcesMax + 1)
        #expect(counted.values.reduce(0, +) == 5_000)
    }
}
