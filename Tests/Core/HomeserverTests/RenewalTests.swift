import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

@Suite("Renewed tokens as rows")
struct RenewalTests {
    /// Where the clock of a `Leader` begins; each command takes it on by a second.
    private let start: WallTime = 1_700_000_000_000

    private func leader() throws -> Leader {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(login(1))
        return leader
    }

    private func login(_ token: UInt8) -> Command.Action {
        .addDevice(AddDevice(userID: alice, deviceID: "D", tokenMAC: [token], displayName: nil))
    }

    private func takeUp(_ renewal: UInt64, of token: UInt8 = 1) -> Command.Action {
        .takeUpRenewal(TakeUpRenewal(userID: alice, tokenMAC: [token], renewal: renewal))
    }

    @Test("The latest renewal that a client uses is recorded once, and none before it counts again")
    func latest() throws {
        var leader = try leader()
        #expect(try leader.reader.token([1])?.renewal == 0)
        #expect(try leader.run(takeUp(1)).facts?.count == 1)
        #expect(try leader.run(takeUp(1)).repeated == .done)
        // After a restore, what was recorded last may be far behind.
        #expect(try leader.run(takeUp(7)).facts?.count == 1)
        #expect(try leader.run(takeUp(6)).repeated == .done)
        #expect(try leader.reader.token([1])?.renewal == 7)
        // Decided by a leader before, and folded late.
        let late = TokensRenewed(tokenMAC: [1], renewal: 3, takenUpAt: .distantFuture)
        try leader.record([.tokensRenewed(late)])
        #expect(try leader.reader.token([1])?.renewal == 7)
        #expect(try leader.reader.token([1])?.renewedAt == start.adding(milliseconds: 5_000))
    }

    @Test("The latest refresh token holds for ever, the one before for a day, and none before that")
    func grace() {
        let used: UInt64 = 5 << 32 | 7
        func holds(_ renewal: UInt64, after milliseconds: UInt64) -> Bool {
            Renewal.holds(
                renewal,
                beside: used,
                takenUpAt: start,
                now: start.adding(milliseconds: milliseconds)
            )
        }
        // After a restore, one that was given out since is right. So is one that was given out beside it.
        for renewal in [used, 7, 9 << 32 | 7, 8, 1_000, 9 << 32 | 8] as [UInt64] {
            #expect(holds(renewal, after: .max - start.milliseconds))
        }
        // The one before, and what was given out beside that.
        for renewal in [6, 9 << 32 | 6] as [UInt64] {
            #expect(holds(renewal, after: Renewal.grace - 1))
            #expect(!holds(renewal, after: Renewal.grace))
        }
        for renewal in [0, 5, 9 << 32 | 5] as [UInt64] { #expect(!holds(renewal, after: 0)) }
        #expect(Renewal.next(after: 6, beside: used, mark: 2) == 2 << 32 | 8)
        #expect(Renewal.next(after: 9, beside: used, mark: 2) == 2 << 32 | 10)
        #expect(Renewal.holds(0, beside: 0, takenUpAt: 0, now: .distantFuture))
    }

    @Test("Of several requests with new tokens one is recorded, and the others wait for it")
    func atOnce() throws {
        var leader = try leader()
        guard case .append = try leader.decide(takeUp(1)) else {
            Issue.record("the first is recorded")
            return
        }
        guard case .wait = try leader.decide(takeUp(1)) else {
            Issue.record("the second waits")
            return
        }
    }

    @Test("Who is logged out, or in anew, has nothing to take up")
    func over() throws {
        var leader = try leader()
        _ = try leader.run(takeUp(4))
        _ = try leader.run(login(2))
        #expect(try leader.run(takeUp(5)).rejection == .unknownToken())
        #expect(try leader.reader.token([2])?.renewal == 0)
        _ = try leader.run(.removeDevices(RemoveDevices(userID: alice, deviceIDs: [])))
        #expect(try leader.run(takeUp(1, of: 2)).rejection == .unknownToken())
        let late = TokensRenewed(tokenMAC: [2], renewal: 3, takenUpAt: start)
        try leader.record([.tokensRenewed(late)])
        #expect(try leader.reader.token([2]) == nil)
    }

    @Test("However full the disk is, people go on reading with new tokens")
    func full() throws {
        var leader = try leader()
        leader.space = .critical
        #expect(try leader.run(takeUp(1)).facts?.count == 1)
    }
}
