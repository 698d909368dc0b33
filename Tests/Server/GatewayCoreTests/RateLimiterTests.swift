import GatewayCore
import GatewayTestSupport
import Partitions
import Primitives
import Synchronization
import Testing

private let principal: ByteString = "a"

@Suite("Rate limits")
struct RateLimiterTests {
    private func limiter(_ perSecond: Double, _ burst: Double, buckets: Int = 100) -> RateLimiter {
        var rates = GatewaySettings.Rates.lifted
        rates[.message] = GatewaySettings.Rate(perSecond: perSecond, burst: burst)
        return RateLimiter(rates, bucketsMax: buckets)
    }

    @Test("A bucket gives its burst, then says how long to wait, and fills again")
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

    @Test("What is given back can be taken again, and never more than the burst")
    func givingBack() {
        let limiter = limiter(0.001, 2)
        limiter.giveBack(.message, principal)
        for _ in 0..<2 { #expect(limiter.take(.message, principal, now: .zero) == nil) }
        #expect(limiter.take(.message, principal, now: .zero) != nil)
        limiter.giveBack(.message, principal)
        #expect(limiter.take(.message, principal, now: .zero) == nil)
        for _ in 0..<5 { limiter.giveBack(.message, principal) }
        for _ in 0..<2 { #expect(limiter.take(.message, principal, now: .zero) == nil) }
        #expect(limiter.take(.message, principal, now: .zero) != nil)
    }

    /// Two nodes that tell each other what they let pass.
    private final class Pair: Sendable {
        private let told = Mutex<[SpentLimit]>([])
        private let limiters = Mutex<[RateLimiter]>([])

        init(_ rates: GatewaySettings.Rates) {
            let made = (0..<2).map { _ in
                RateLimiter(rates) { [weak self] spent in self?.told.withLock { $0.append(spent) } }
            }
            limiters.withLock { $0 = made }
        }

        func take(_ kind: RateKind, at node: Int) -> Bool {
            let isGranted = limiters.withLock { $0[node] }.take(kind, principal, now: .zero) == nil
            pass(from: node)
            return isGranted
        }

        func giveBack(_ kind: RateKind, at node: Int) {
            limiters.withLock { $0[node] }.giveBack(kind, principal)
            pass(from: node)
        }

        private func pass(from node: Int) {
            let letters = told.withLock { told in
                defer { told = [] }
                return told
            }
            for letter in letters { limiters.withLock { $0[1 - node] }.hear(letter, now: .zero) }
        }
    }

    @Test("Bytes count at all nodes together, and are told by the mebibyte")
    func bytes() {
        var rates = GatewaySettings.Rates.lifted
        rates[.bytesPerDay] = .init(perDay: 4 << 20)
        let told = Mutex<[UInt64]>([])
        let limiter = RateLimiter(rates) { spent in told.withLock { $0.append(spent.cost) } }
        var granted = 0
        while limiter.take(.bytesPerDay, principal, cost: 300_000, now: .zero) == nil {
            granted += 1
        }
        #expect(granted == 13)
        #expect(told.withLock { $0 } == [1_200_000, 1_200_000, 1_200_000])
    }

    @Test("Guesses count at all nodes together, messages at each")
    func cluster() {
        let pair = Pair(GatewaySettings.Rates { _ in .init(perSecond: 0.001, burst: 3) })
        #expect(
            (0..<6).map { pair.take(.failedLogin, at: $0 % 2) } == [
                true, true, true, false, false, false,
            ]
        )
        #expect((0..<6).map { pair.take(.message, at: $0 % 2) } == Array(repeating: true, count: 6))
    }

    @Test("What is given back at one node can be taken at another")
    func givingBackElsewhere() {
        let pair = Pair(GatewaySettings.Rates { _ in .init(perSecond: 0.001, burst: 1) })
        #expect(pair.take(.failedLogin, at: 0) && !pair.take(.failedLogin, at: 1))
        pair.giveBack(.failedLogin, at: 0)
        #expect(pair.take(.failedLogin, at: 1))
    }

    @Test("A clock that goes back gives nothing away and breaks nothing")
    func clock() {
        let limiter = limiter(1, 1)
        #expect(limiter.take(.message, principal, now: .init(milliseconds: 10_000)) == nil)
        #expect(limiter.take(.message, principal, now: .zero) == 1_000)
        #expect(limiter.take(.message, principal, now: .init(milliseconds: 11_000)) == nil)
    }

    @Test("A cost above the burst is granted by a full bucket and paid back")
    func cost() {
        let limiter = limiter(1, 10)
        #expect(limiter.take(.message, principal, cost: 30, now: .zero) == nil)
        #expect(limiter.take(.message, principal, now: .zero) == 21_000)
    }

    @Test("Nothing comes of a burst of zero, and no wait is too long to tell")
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

    @Test("Lifted limits limit nothing, and full buckets are forgotten")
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

    @Test("Names and avatars have a limit of their own, for each is an event in every room")
    func profiles() async throws {
        try await TestServer.run {
            $0.rates[.profile] = GatewaySettings.Rate(perSecond: 0.001, burst: 4)
        } _: { server in
            let alice = try await server.user("alice")
            var answers: [Int] = []
            for number in 0..<6 {
                let path = number % 2 == 0 ? "displayname" : "avatar_url"
                answers.append(
                    try await alice.ask(
                        "PUT",
                        "/profile/\(alice.id)/\(path)",
                        #"{"\#(path)":"mxc://test.example/\#(number)"}"#
                    ).status
                )
            }
            #expect(answers == [200, 200, 200, 200, 429, 429])
            _ = try await alice.get("/profile/\(alice.id)")
        }
    }

    @Test("Who is refused and asks on at once is answered later")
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
            // Two at once; of the others each second one waits for its turn.
            #expect(ContinuousClock.now - begun > .milliseconds(600))
        }
    }

    @Test("Joining and inviting cost the same by a state event", arguments: ["join", "invite"])
    func memberEvents(membership: String) async throws {
        try await TestServer.run {
            let rate = GatewaySettings.Rate(perSecond: 0.001, burst: 4)
            if membership == "join" { $0.rates[.join] = rate } else { $0.rates[.invite] = rate }
        } _: { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            let (who, target) = membership == "join" ? (bob, bob) : (alice, bob)
            var answers: [Int] = []
            for _ in 0..<6 {
                answers.append(
                    try await who.ask(
                        "PUT",
                        "/rooms/\(room)/state/m.room.member/\(target.id)",
                        #"{"membership":"\#(membership)"}"#
                    ).status
                )
            }
            #expect(answers == [200, 200, 200, 200, 429, 429])
            try await bob.post("/rooms/\(room)/leave")
        }
    }
}
