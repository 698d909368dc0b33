import GatewayCore
import HTTPService
import MatrixModel
import Primitives
import Testing

/// Tests which addresses receive larger limits, and which limits grow.
@Suite("Shared addresses")
struct AddressClassifierTests {
    private let address = IPAddress(ipv4: 0xC000_0201)
    private let addresses = AddressClassifier { $0 == IPAddress(ipv4: 0xC000_0202) }

    private func record(users: Range<Int>, day: UInt64 = 0) {
        let now = MonotonicTime.zero.adding(milliseconds: day * millisecondsPerDay)
        for user in users { addresses.record(UserID(trusted: "@\(user):t"), at: address, now: now) }
    }

    @Test("Ten different users make an address shared until a whole day has fewer")
    func classification() {
        for _ in 0..<3 { record(users: 0..<9) }
        #expect(addresses.kind(of: address) == .ordinary)
        record(users: 9..<10)
        #expect(addresses.kind(of: address) == .shared)
        record(users: 0..<9, day: 1)
        #expect(addresses.kind(of: address) == .shared)
        record(users: 0..<9, day: 2)
        #expect(addresses.kind(of: address) == .ordinary)
    }

    @Test(
        "A shared address may send more requests, but only an office may guess more passwords",
        arguments: [
            (.other, "192.0.2.1", 20), (.other, "192.0.2.1 cross-origin", 20),
            (.other, "192.0.2.3", 2), (.other, "@0:t", 2), (.loginPerAddress, "192.0.2.1", 2),
            (.registration, "192.0.2.1", 2), (.loginPerAddress, "192.0.2.2", 20),
            (.failedLogin, "192.0.2.2", 2),
        ] as [(RateKind, String, Int)]
    )
    func rates(kind: RateKind, principal: String, allowed: Int) {
        record(users: 0..<10)
        let limiter = RateLimiter(
            GatewaySettings.Rates { _ in .init(perSecond: 1, burst: 2) },
            factor: { [addresses] in addresses.factor(of: $0, for: $1) }
        )
        let name = ByteString(principal)
        _ = limiter.take(kind, name, now: .zero)
        limiter.refund(kind, name)
        let taken = (0..<100).count { _ in limiter.take(kind, name, now: .zero) == nil }
        #expect(taken == allowed)
    }
}
