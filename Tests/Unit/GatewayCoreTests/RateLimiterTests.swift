import GatewayCore
import GatewayTestSupport
import Partitions
import Primitives
import Synchronization
import Testing

private let principal: ByteString = "a"

/// Tests of the token bucket rate limiter and of the limits on some endpoints.
@Suite("Rate limits")
struct RateLimiterTests {
    private func limiter(_ perSecond: Double, _ burst: Double, buckets: Int = 100) -> RateLimiter {
        var rates = GatewaySettings.Rates.unlimited
        rates[.message] = GatewaySettings.Rate(perSecond: perSecond, burst: burst)
        return RateLimiter(rates, bucketsMax: buckets)
    }

    @Test("A bucket grants its burst, then returns the time to wait, and refills over time")
    func bucket() {
        let limiter = limiter(2, 3)
        for _ in 0..<3 {
            #expect(limiter.take(.message, principal, now: .init(milliseconds: 1_000)) == nil)
        }
        #expect(limiter.take(.message, principal, now: .init(milliseconds: 1_000)) == 500)
        #expect(limiter.take(.message, ByteString("b"), now: .init(milliseconds: 1_000)) == nil)
        #expect(limiter.take(.message, principal, now: .init(milliseconds: 1_250)) == 250)
        #expect(limiter.take(.message, principal, now: .init(milliseconds: 1_500)) == nil)
        #expect(limiter.take(.message, principal, now: .init(milliseconds: 1_000_000)) == nil)
    }

    @Test("Refunded tokens can be taken again, but never more than the burst")
    func givingBack() {
        let limiter = limiter(0.001, 2)
        limiter.refund(.message, principal)
        for _ in 0..<2 { #expect(limiter.take(.message, principal, now: .zero) == nil) }
        #expect(limiter.take(.message, principal, now: .zero) != nil)
        limiter.refund(.message, principal)
        #expect(limiter.take(.message, principal, now: .zero) == nil)
        for _ in 0..<5 { limiter.refund(.message, principal) }
        for _ in 0..<2 { #expect(limiter.take(.message, principal, now: .zero) == nil) }
        #expect(limiter.take(.message, principal, now: .zero) != nil)
    }

    /// The rate limiters of two nodes, which send each other the usage that they granted.
    private final class Pair: Sendable {
        private let broadcasts = Mutex<[SpentLimit]>([])
        private let limiters = Mutex<[RateLimiter]>([])

        init(_ rates: GatewaySettings.Rates) {
            let made = (0..<2).map { _ in
                RateLimiter(rates) { [weak self] spent in
                    self?.broadcasts.withLock { $0.append(spent) }
                }
            }
            limiters.withLock { $0 = made }
        }

        func take(_ kind: RateKind, at node: Int) -> Bool {
            let isGranted = limiters.withLock { $0[node] }.take(kind, principal, now: .zero) == nil
            pass(from: node)
            return isGranted
        }

        func giveBack(_ kind: RateKind, at node: Int) {
            limiters.withLock { $0[node] }.refund(kind, principal)
            pass(from: node)
        }

        private func pass(from node: Int) {
            let messages = broadcasts.withLock { broadcasts in
                defer { broadcasts = [] }
                return broadcasts
            }
            for message in messages {
                limiters.withLock { $0[1 - node] }.applyPeerUsage(message, now: .zero)
            }
        }
    }

    @Test("Byte quotas are counted across nodes, and usage is broadcast once per mebibyte")
    func bytes() {
        var rates = GatewaySettings.Rates.unlimited
        rates[.bytesPerDay] = .init(perDay: 4 << 20)
        let broadcasts = Mutex<[UInt64]>([])
        let limiter = RateLimiter(rates) { spent in broadcasts.withLock { $0.append(spent.cost) } }
        var granted = 0
        while limiter.take(.bytesPerDay, principal, cost: 300_000, now: .zero) == nil {
            granted += 1
        }
        #expect(granted == 13)
        #expect(broadcasts.withLock { $0 } == [1_200_000, 1_200_000, 1_200_000])
    }

    @Test("Failed logins are counted across all nodes, and messages per node")
    func cluster() {
        let pair = Pair(GatewaySettings.Rates { _ in .init(perSecond: 0.001, burst: 3) })
        #expect(
            (0..<6).map { pair.take(.failedLogin, at: $0 % 2) } == [
                true, true, true, false, false, false,
            ]
        )
        #expect((0..<6).map { pair.take(.message, at: $0 % 2) } == Array(repeating: true, count: 6))
    }

    @Test("A token that is refunded on one node can be taken on another")
    func givingBackElsewhere() {
        let pair = Pair(GatewaySettings.Rates { _ in .init(perSecond: 0.001, burst: 1) })
        #expect(pair.take(.failedLogin, at: 0) && !pair.take(.failedLogin, at: 1))
        pair.giveBack(.failedLogin, at: 0)
        #expect(pair.take(.failedLogin, at: 1))
    }

    @Test("A clock that goes backwards grants no extra tokens and does not break refilling")
    func clock() {
        let limiter = limiter(1, 1)
        #expect(limiter.take(.message, principal, now: .init(milliseconds: 10_000)) == nil)
        #expect(limiter.take(.message, principal, now: .zero) == 1_000)
        #expect(limiter.take(.message, principal, now: .init(milliseconds: 11_000)) == nil)
    }

    @Test("A full bucket grants a cost above its burst, and the debt delays later requests")
    func cost() {
        let limiter = limiter(1, 10)
        #expect(limiter.take(.message, principal, cost: 30, now: .zero) == nil)
        #expect(limiter.take(.message, principal, now: .zero) == 21_000)
    }

    @Test("A burst of zero grants nothing, and very long waiting times do not overflow")
    func never() {
        let none = limiter(0, 0)
        for now: UInt64 in [0, 1_000, 1_000_000_000] {
            for cost in [0.5, 1, 100] {
                #expect(
                    none.take(.message, principal, cost: cost, now: .init(milliseconds: now)) ?? 0
                        > 0
                )
            }
        }
        for rate in [0, 1e-300, 1e-9] {
            let slow = limiter(rate, 1)
            #expect(slow.take(.message, principal, cost: 1e12, now: .zero) == nil)
            #expect(slow.take(.message, principal, now: .init(milliseconds: 1)) ?? 0 > 86_400_000)
        }
    }

    @Test("Disabled limits grant every request, and full buckets are evicted")
    func lifted() {
        let limiter = limiter(1_000, 1, buckets: 10)
        for round in 0..<1_000 {
            #expect(limiter.take(.join, principal, now: .zero) == nil)
            #expect(
                limiter.take(
                    .message,
                    ByteString("user \(round)"),
                    now: .init(milliseconds: UInt64(round))
                ) == nil
            )
        }
    }

    @Test("Profile changes have their own limit, because each one sends an event to every room")
    func profiles() async throws {
        try await TestServer.run {
            $0.rates[.profile] = GatewaySettings.Rate(perSecond: 0.001, burst: 4)
        } _: { server in
            let alice = try await server.user("alice")
            var statuses: [Int] = []
            for number in 0..<6 {
                let path = number % 2 == 0 ? "displayname" : "avatar_url"
                statuses.append(
                    try await alice.ask(
                        "PUT",
                        "/profile/\(alice.id)/\(path)",
                        #"{"\#(path)":"mxc://test.example/\#(number)"}"#
                    ).status
                )
            }
            #expect(statuses == [200, 200, 200, 200, 429, 429])
            _ = try await alice.get("/profile/\(alice.id)")
        }
    }

    @Test("A client that keeps sending after a rejection receives delayed responses")
    func refusals() async throws {
        try await TestServer.run {
            $0.rates[.profile] = GatewaySettings.Rate(perSecond: 0.001, burst: 1)
            $0.rates[.refused] = GatewaySettings.Rate(perSecond: 4, burst: 2)
        } _: { server in
            let alice = try await server.user("alice")
            let begun = ContinuousClock.now
            for number in 0..<9 {
                let name = #"{"displayname":"\#(number)"}"#
                try await alice.ask("PUT", "/profile/\(alice.id)/displayname", name)
                    .expect(number == 0 ? 200 : 429)
            }
            // The first two rejections are immediate. After that, every second one is delayed.
            #expect(ContinuousClock.now - begun > .milliseconds(600))
        }
    }

    @Test(
        "Joining and inviting through a state event count against the same rate limits",
        arguments: ["join", "invite"]
    )
    func memberEvents(membership: String) async throws {
        try await TestServer.run {
            let rate = GatewaySettings.Rate(perSecond: 0.001, burst: 4)
            if membership == "join" { $0.rates[.join] = rate } else { $0.rates[.invite] = rate }
        } _: { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            let (sender, target) = membership == "join" ? (bob, bob) : (alice, bob)
            var statuses: [Int] = []
            for _ in 0..<6 {
                statuses.append(
                    try await sender.ask(
                        "PUT",
                        "/rooms/\(room)/state/m.room.member/\(target.id)",
                        #"{"membership":"\#(membership)"}"#
                    ).status
                )
            }
            #expect(statuses == [200, 200, 200, 200, 429, 429])
            try await bob.post("/rooms/\(room)/leave")
        }
    }
}
