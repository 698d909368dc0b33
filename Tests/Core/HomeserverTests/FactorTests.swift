import Encryption
import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

@Suite("What opens an account")
struct FactorTests {
    /// Where the clock of a `Leader` begins; each command takes it on by a second.
    private let start: WallTime = 1_700_000_000_000

    private func change(_ changes: FactorChange..., device: DeviceID? = nil) -> Command.Action {
        let device = device.map {
            AddDevice(userID: alice, deviceID: $0, tokenMAC: Array($0.utf8), displayName: nil)
        }
        return .changeFactors(ChangeFactors(of: alice, changes, device: device))
    }

    private func passkey(_ id: UInt8, count: UInt32) -> Factors.Passkey {
        .init(id: [id], publicKey: [], signCount: count, name: "", createdAt: 0)
    }

    @Test("A code of the app works once, and no earlier one after it")
    func authenticator() throws {
        var leader = try Leader(withAccount: alice)
        #expect(try leader.run(change(.useAuthenticator(step: 9))).rejection?.status == 403)
        _ = try leader.run(change(.setAuthenticator(.init(secret: [1], lastStep: 5))))
        for (step, isRight) in [(5, false), (7, true), (7, false), (6, false), (8, true)] {
            let refusal = try leader.run(change(.useAuthenticator(step: UInt64(step)))).rejection
            #expect((refusal == nil) == isRight, "step \(step)")
        }
    }

    @Test("Of two who bring the same code at once, the second waits for what becomes of the first")
    func atOnce() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(change(.setRecoveryCodes([[1]])))
        guard case .append = try leader.decide(change(.useRecoveryCode([1]))),
            case .wait = try leader.decide(change(.useRecoveryCode([1])))
        else {
            Issue.record("the second has to wait")
            return
        }
    }

    @Test("A recovery code works once")
    func recovery() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(change(.setRecoveryCodes([[1], [2]])))
        #expect(try leader.run(change(.useRecoveryCode([1]))).rejection == nil)
        #expect(try leader.run(change(.useRecoveryCode([1]))).rejection?.status == 403)
        _ = try leader.run(change(.setRecoveryCodes([[3]])))
        #expect(try leader.run(change(.useRecoveryCode([2]))).rejection?.status == 403)
    }

    @Test("A passkey answers each question once, and its count never falls")
    func passkeys() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(
            change(.addPasskey(passkey(1, count: 5)), .addPasskey(passkey(2, count: 0)))
        )
        #expect(try leader.run(change(.addPasskey(passkey(1, count: 0)))).rejection?.status == 400)
        func use(_ id: UInt8, _ count: UInt32, _ question: UInt8) throws -> Int? {
            let question = ExpiringName([question], until: start.adding(milliseconds: 60_000))
            return try leader.run(change(.usePasskey([id], signCount: count, question: question)))
                .rejection?.status
        }
        #expect(try use(1, 5, 1) == 403, "the count stands still")
        #expect(try use(1, 6, 1) == nil)
        #expect(try use(2, 0, 1) == 403, "the question was answered")
        #expect(try use(2, 0, 2) == nil, "some keys do not count")
        #expect(try use(3, 9, 3) == 403, "it is nobody's")
        let old = ExpiringName([9], until: start)
        #expect(
            try leader.run(change(.usePasskey([2], signCount: 0, question: old))).rejection?.status
                == 403
        )
    }

    @Test("What an app password logged in goes with it, and nothing else")
    func appPasswords() throws {
        var leader = try Leader(withAccount: alice)
        let password = Factors.AppPassword(
            mac: [1],
            name: "bot",
            createdAt: start,
            expiresAt: start.adding(milliseconds: 8_500)
        )
        _ = try leader.run(change(.addAppPassword(password)))
        _ = try leader.run(change(.useAppPassword([1], device: "BOT"), device: "BOT"))
        _ = try leader.run(change(.setRecoveryCodes([]), device: "PHONE"))
        #expect(try leader.reader.device(alice, "BOT") != nil)
        _ = try leader.run(change(.removeAppPassword([1])))
        #expect(try leader.reader.device(alice, "BOT") == nil)
        #expect(try leader.reader.device(alice, "PHONE") != nil)
        let again = change(.useAppPassword([1], device: "BOT"), device: "BOT")
        #expect(try leader.run(again).rejection?.status == 403)

        _ = try leader.run(change(.addAppPassword(password)))
        _ = try leader.run(change(.setRecoveryCodes([])))
        #expect(try leader.run(again).rejection?.status == 403, "it is over")
        #expect(try leader.reader.device(alice, "BOT") == nil)
    }

    @Test("Of several changes all happen, or none")
    func together() throws {
        var leader = try Leader(withAccount: alice)
        let wrong = change(.setRecoveryCodes([[1]]), .useAuthenticator(step: 1))
        #expect(try leader.run(wrong).rejection?.status == 403)
        #expect(try leader.run(change(.useRecoveryCode([1]))).rejection?.status == 403)
    }

    @Test("Each list has an end, and the refusal says what to do")
    func limits() throws {
        var leader = try Leader(withAccount: alice)
        for number in 0..<UInt8(Factors.passkeysMax) {
            #expect(try leader.run(change(.addPasskey(passkey(number, count: 0)))).rejection == nil)
        }
        let refusal = try leader.run(change(.addPasskey(passkey(99, count: 0)))).rejection
        #expect(refusal?.status == 400 && refusal?.message.contains("Remove one") == true)
    }

    @Test("An account is open once there is no reason left to lock it")
    func locks() throws {
        var leader = try Leader(withAccount: alice)
        func lock(_ reason: AccountLocks, _ isLocked: Bool) throws -> AccountLocks? {
            let lock = LockAccount(userID: alice, for: reason, isLocked: isLocked)
            _ = try leader.run(.lockAccount(lock))
            return try leader.reader.account(alice)?.locks
        }
        #expect(try lock(.byAdministrator, true) == .byAdministrator)
        #expect(try lock(.byDirectory, true) == [.byAdministrator, .byDirectory])
        #expect(try lock(.byAdministrator, false) == .byDirectory)
        #expect(try lock(.byDirectory, false) == [])
        let nobody = LockAccount(userID: "@b:t", for: .byAdministrator, isLocked: true)
        #expect(try leader.run(.lockAccount(nobody)).rejection?.status == 404)
    }

    @Test("A closed account leaves nothing of it")
    func closed() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(change(.setRecoveryCodes([[1]])))
        _ = try leader.run(.deactivateAccount(DeactivateAccount(userID: alice, erase: false)))
        #expect(try leader.reader.sealedFactors(of: alice) == nil)
        #expect(try leader.run(change(.useRecoveryCode([1]))).rejection?.code == .userDeactivated)
    }
}
