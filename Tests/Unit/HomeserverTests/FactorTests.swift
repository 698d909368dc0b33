import Encryption
import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

/// Tests TOTP codes, recovery codes, passkeys, app passwords and account locks.
@Suite("Authentication factors")
struct FactorTests {
    /// The initial time of a `Leader`'s clock, which advances by one second with each command.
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

    @Test(
        "One command adds a factor and ends app passwords, with or without their devices",
        arguments: [FactorChange.signOutDevices, .discardAppPassword([1])]
    )
    func endingAppPasswords(_ ending: FactorChange) throws {
        var leader = try Leader(withAccount: alice)
        let end = start.adding(milliseconds: 60_000)
        let password = Factors.AppPassword(mac: [1], name: "", createdAt: start, expiresAt: end)
        let login = change(.useAppPassword([1], device: "BOT"), device: "BOT")
        _ = try leader.run(change(.addAppPassword(password), device: "PHONE"))
        _ = try leader.run(login)
        let command = change(.addPasskey(passkey(1, count: 0)), ending)
        #expect(try leader.run(command).rejection == nil)
        for device: DeviceID in ["PHONE", "BOT"] {
            let isRemoved = try leader.reader.device(alice, device) == nil
            #expect(isRemoved == (ending == .signOutDevices))
        }
        #expect(try leader.run(login).rejection?.status == 403)
    }

    @Test("A TOTP code works once and invalidates all earlier codes")
    func authenticator() throws {
        var leader = try Leader(withAccount: alice)
        #expect(try leader.run(change(.useAuthenticator(step: 9))).rejection?.status == 403)
        _ = try leader.run(change(.setAuthenticator(.init(secret: [1], lastStep: 5))))
        for (step, isRight) in [(5, false), (7, true), (7, false), (6, false), (8, true)] {
            let rejection = try leader.run(change(.useAuthenticator(step: UInt64(step)))).rejection
            #expect((rejection == nil) == isRight, "step \(step)")
        }
    }

    @Test(
        "Of two concurrent uses of one recovery code, the second waits for the outcome of the first"
    )
    func concurrentUse() throws {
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

    @Test("A passkey challenge works once, and the signature counter never decreases")
    func passkeys() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(
            change(.addPasskey(passkey(1, count: 5)), .addPasskey(passkey(2, count: 0)))
        )
        #expect(try leader.run(change(.addPasskey(passkey(1, count: 0)))).rejection?.status == 400)
        func use(_ id: UInt8, _ count: UInt32, _ challenge: UInt8) throws -> Int? {
            let challenge = ExpiringName([challenge], until: start.adding(milliseconds: 60_000))
            return try leader.run(change(.usePasskey([id], signCount: count, challenge: challenge)))
                .rejection?.status
        }
        #expect(try use(1, 5, 1) == 403, "the counter did not increase")
        #expect(try use(1, 6, 1) == nil)
        #expect(try use(2, 0, 1) == 403, "the question was answered")
        #expect(try use(2, 0, 2) == nil, "some keys do not count")
        #expect(try use(3, 9, 3) == 403, "the passkey is not registered")
        let old = ExpiringName([9], until: start)
        #expect(
            try leader.run(change(.usePasskey([2], signCount: 0, challenge: old))).rejection?.status
                == 403
        )
    }

    @Test("Removing an app password logs out only the devices that used it")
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

    @Test("Several factor changes in one command are applied atomically")
    func together() throws {
        var leader = try Leader(withAccount: alice)
        let wrong = change(.setRecoveryCodes([[1]]), .useAuthenticator(step: 1))
        #expect(try leader.run(wrong).rejection?.status == 403)
        #expect(try leader.run(change(.useRecoveryCode([1]))).rejection?.status == 403)
    }

    @Test("Adding a passkey above the limit fails with a message that says what to do")
    func limits() throws {
        var leader = try Leader(withAccount: alice)
        for number in 0..<UInt8(Factors.passkeysMax) {
            #expect(try leader.run(change(.addPasskey(passkey(number, count: 0)))).rejection == nil)
        }
        let rejection = try leader.run(change(.addPasskey(passkey(99, count: 0)))).rejection
        #expect(rejection?.status == 400 && rejection?.message.contains("Remove one") == true)
    }

    @Test("An account is unlocked only when all of its lock reasons are cleared")
    func locks() throws {
        var leader = try Leader(withAccount: alice)
        func lock(_ reason: AccountLocks, _ isLocked: Bool) throws -> AccountLocks? {
            let lock = LockAccount(userID: alice, for: reason, isLocked: isLocked)
            _ = try leader.run(.lockAccount(lock))
            return try leader.reader.account(alice)?.locks
        }
        #expect(try lock(.byAdministrator, true) == .byAdministrator)
        #expect(try lock(.byLDAP, true) == [.byAdministrator, .byLDAP])
        #expect(try lock(.byAdministrator, false) == .byLDAP)
        #expect(try lock(.byLDAP, false) == [])
        let unknownUser = LockAccount(userID: "@b:t", for: .byAdministrator, isLocked: true)
        #expect(try leader.run(.lockAccount(unknownUser)).rejection?.status == 404)
    }

    @Test("Deactivating an account deletes its authentication factors")
    func deactivated() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(change(.setRecoveryCodes([[1]])))
        _ = try leader.run(.deactivateAccount(DeactivateAccount(userID: alice, erase: false)))
        #expect(try leader.reader.encryptedFactors(of: alice) == nil)
        #expect(try leader.run(change(.useRecoveryCode([1]))).rejection?.code == .userDeactivated)
    }
}
