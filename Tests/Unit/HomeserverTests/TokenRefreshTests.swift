import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

/// Tests the confirmation of a token refresh after a logout, after a new login and on a full disk.
@Suite("Token refresh")
struct TokenRefreshTests {
    /// The initial time of a `Leader`'s clock, which advances by one second with each command.
    private let start: WallTime = 1_700_000_000_000

    private func leader() throws -> Leader {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(login(1))
        return leader
    }

    private func login(_ token: UInt8) -> Command.Action {
        .addDevice(AddDevice(userID: alice, deviceID: "D", tokenMAC: [token], displayName: nil))
    }

    private func confirmRefresh(_ generation: UInt64, of token: UInt8 = 1) -> Command.Action {
        .confirmRefresh(ConfirmRefresh(userID: alice, tokenMAC: [token], generation: generation))
    }

    @Test(
        "The latest refresh generation that a client uses is stored once, and earlier ones are ignored"
    )
    func latest() throws {
        var leader = try leader()
        #expect(try leader.reader.token([1])?.refreshGeneration == 0)
        #expect(try leader.run(confirmRefresh(1)).facts?.count == 1)
        #expect(try leader.run(confirmRefresh(1)).repeated == .done)
        // After a restore, the stored generation may be far behind.
        #expect(try leader.run(confirmRefresh(7)).facts?.count == 1)
        #expect(try leader.run(confirmRefresh(6)).repeated == .done)
        #expect(try leader.reader.token([1])?.refreshGeneration == 7)
        // A previous leader decided this fact, and it is applied late.
        let late = TokensRefreshed(tokenMAC: [1], generation: 3, confirmedAt: .distantFuture)
        try leader.record([.tokensRefreshed(late)])
        #expect(try leader.reader.token([1])?.refreshGeneration == 7)
        #expect(try leader.reader.token([1])?.refreshedAt == start.adding(milliseconds: 5_000))
    }

    @Test(
        "The latest refresh token never expires, the previous one is valid for a day, and older ones are invalid"
    )
    func grace() {
        let used: UInt64 = 5 << 32 | 7
        func isValid(_ generation: UInt64, after milliseconds: UInt64) -> Bool {
            RefreshGeneration.isValid(
                generation,
                latestUsed: used,
                confirmedAt: start,
                now: start.adding(milliseconds: milliseconds)
            )
        }
        // Later generations are valid, because they may have been issued after a restore point. So
        // are other tokens of the current generation.
        for generation in [used, 7, 9 << 32 | 7, 8, 1_000, 9 << 32 | 8] as [UInt64] {
            #expect(isValid(generation, after: .max - start.milliseconds))
        }
        // The previous generation, including other tokens issued in it.
        for generation in [6, 9 << 32 | 6] as [UInt64] {
            #expect(isValid(generation, after: RefreshGeneration.grace - 1))
            #expect(!isValid(generation, after: RefreshGeneration.grace))
        }
        for generation in [0, 5, 9 << 32 | 5] as [UInt64] {
            #expect(!isValid(generation, after: 0))
        }
        #expect(RefreshGeneration.next(after: 6, latestUsed: used, nonce: 2) == 2 << 32 | 8)
        #expect(RefreshGeneration.next(after: 9, latestUsed: used, nonce: 2) == 2 << 32 | 10)
        #expect(RefreshGeneration.isValid(0, latestUsed: 0, confirmedAt: 0, now: .distantFuture))
    }

    @Test(
        "Of concurrent requests with refreshed tokens, the first is logged and the others wait for it"
    )
    func concurrentUse() throws {
        var leader = try leader()
        guard case .append = try leader.decide(confirmRefresh(1)) else {
            Issue.record("the first is recorded")
            return
        }
        guard case .wait = try leader.decide(confirmRefresh(1)) else {
            Issue.record("the second waits")
            return
        }
    }

    @Test("Confirming a refresh fails after the device has logged out or logged in again")
    func loggedOut() throws {
        var leader = try leader()
        _ = try leader.run(confirmRefresh(4))
        _ = try leader.run(login(2))
        #expect(try leader.run(confirmRefresh(5)).rejection == .unknownToken())
        #expect(try leader.reader.token([2])?.refreshGeneration == 0)
        _ = try leader.run(.removeDevices(RemoveDevices(userID: alice, deviceIDs: [])))
        #expect(try leader.run(confirmRefresh(1, of: 2)).rejection == .unknownToken())
        let late = TokensRefreshed(tokenMAC: [2], generation: 3, confirmedAt: start)
        try leader.record([.tokensRefreshed(late)])
        #expect(try leader.reader.token([2]) == nil)
    }

    /// A client that refreshes against a simulated token row.
    private struct Login {
        var history = RefreshHistory()
        var used: UInt64 = 0
        var nonce: UInt32 = 0
        var now: WallTime = 1_000
        /// The result of `parallelSince` for the last refresh.
        var parallelSince: WallTime?

        /// Exchanges a token an hour after the previous exchange, and uses the new token.
        mutating func refresh(_ token: RefreshExchange) -> RefreshExchange {
            now = now.adding(milliseconds: 3_600_000)
            nonce += 1
            parallelSince = history.parallelSince(token, latestUsed: used)
            history.record(token, latestUsed: used, now: now)
            used = RefreshGeneration.next(after: token.generation, latestUsed: used, nonce: nonce)
            return RefreshExchange(generation: used, parent: token.generation)
        }
    }

    @Test("Two holders that take turns are tracked from their first switch until one of them stops")
    func takingTurns() {
        var login = Login()
        let first = RefreshExchange(generation: 0, parent: 0)
        var (user, thief) = (login.refresh(first), login.refresh(first))
        user = login.refresh(user)
        thief = login.refresh(thief)
        let firstSwitch = login.now
        #expect(login.parallelSince == nil)
        for _ in 0..<30 {
            user = login.refresh(user)
            #expect(login.parallelSince == firstSwitch)
            thief = login.refresh(thief)
            #expect(login.parallelSince == firstSwitch)
        }
        for _ in 0..<3 { user = login.refresh(user) }
        var other = login.refresh(user)
        user = login.refresh(user)
        other = login.refresh(other)
        user = login.refresh(user)
        #expect(login.parallelSince == nil, "a later switch begins a new series")
    }

    @Test("An app that resumes after its notification process refreshed never causes a switch")
    func resumingApp() {
        var login = Login()
        var stored = RefreshExchange(generation: 0, parent: 0)
        for _ in 0..<100 {
            _ = login.refresh(stored)
            stored = login.refresh(stored)
        }
        #expect(login.history.firstSwitchAt == .zero)
    }

    @Test("A single-use name is accepted once, and a new password version clears the spent names")
    func spendOnce() throws {
        var leader = try leader()
        let spend = SpendOnce(ExpiringName([1], until: .distantFuture), of: alice)
        #expect(try leader.run(.spendOnce(spend)).facts != nil)
        #expect(try leader.run(.spendOnce(spend)).rejection?.code == .forbidden)
        let expired = SpendOnce(ExpiringName([2], until: start), of: alice)
        #expect(try leader.run(.spendOnce(expired)).rejection?.code == .forbidden)
        _ = try leader.run(.endBrowserSessions(EndBrowserSessions(of: alice)))
        #expect(try leader.reader.spentCodes(of: alice).isEmpty)
    }

    @Test("Confirming a token refresh succeeds when the disk is critically full")
    func full() throws {
        var leader = try leader()
        leader.space = .critical
        #expect(try leader.run(confirmRefresh(1)).facts?.count == 1)
    }
}
