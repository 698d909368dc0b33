import GatewayCore
import Primitives
import TestLiterals
import Testing

@Suite("Failed logins")
struct FailedLoginsTests {
    @Test("Strangers from everywhere, for hours that nobody records, are all counted in few lines")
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
