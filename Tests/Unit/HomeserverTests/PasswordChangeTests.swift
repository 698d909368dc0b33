import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

/// Tests the effect of a password change on password-confirmed commands and login tokens.
@Suite("Password changes")
struct PasswordChangeTests {
    private let newPassword = Command.Action.revokeCredentials(
        RevokeCredentials(userID: alice, passwordHash: "$i$")
    )

    private func device(_ id: DeviceID) -> AddDevice {
        AddDevice(userID: alice, deviceID: id, tokenMAC: Array(id.utf8), displayName: nil)
    }

    private func confirmed(_ action: Command.Action, by version: UInt64) -> Command.Action {
        .confirmed(Confirmed(userID: alice, passwordVersion: version, action: action))
    }

    @Test(
        "A reset link works once and keeps the devices, unless a lock or a new address revoked it",
        arguments: ["nothing", "lock", "address"]
    )
    func reset(after event: String) throws {
        var leader = try Leader(withAccount: alice)
        let link = ExpiringName([1], until: 1_800_000_000_000)
        _ = try leader.run(.addDevice(device("A")))
        _ = try leader.run(.recordCredential(RecordCredential(.resetLink, of: alice, hash: link)))
        for isLocked in [true, false] where event == "lock" {
            let lock = LockAccount(userID: alice, for: .byAdministrator, isLocked: isLocked)
            _ = try leader.run(.lockAccount(lock))
        }
        if event == "address" {
            _ = try leader.run(.setEmail(SetEmail(of: alice, to: EmailAddress("a@t"))))
        }
        let reset = ResetPassword(userID: alice, passwordHash: "$i$", linkHash: link.name)
        let first = try leader.run(.resetPassword(reset))
        #expect((first.rejection == nil) == (event == "nothing"))
        #expect(try leader.run(.resetPassword(reset)).rejection?.status == 403)
        #expect(try leader.reader.devices(alice).map(\.deviceID) == ["A"])
    }

    @Test("A command confirmed with the old password is rejected after a password change")
    func begunBefore() throws {
        var leader = try Leader(withAccount: alice)
        let late: [Command.Action] = [
            .addDevice(device("A")), newPassword,
            .deactivateAccount(DeactivateAccount(userID: alice, erase: true)),
        ]
        _ = try leader.run(confirmed(.addDevice(device("B")), by: 0))
        _ = try leader.run(newPassword)
        #expect(try leader.reader.devices(alice).isEmpty)
        for action in late {
            #expect(try leader.run(confirmed(action, by: 0)).facts == nil)
            #expect(try leader.run(confirmed(action, by: 2)).facts == nil)
        }
        _ = try leader.run(confirmed(.addDevice(device("C")), by: 1))
        #expect(try leader.reader.devices(alice).map(\.deviceID) == ["C"])
    }

    @Test("A password-confirmed command waits while a password change is in flight")
    func inFlight() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.decide(newPassword)
        guard case .wait = try leader.decide(confirmed(.addDevice(device("A")), by: 0)) else {
            Issue.record("it was decided against rows that are about to change")
            return
        }
    }

    @Test("A login token logs in one device once and is invalidated by a password change")
    func loginTokens() throws {
        var leader = try Leader(withAccount: alice)
        func spend(_ token: UInt8, on device: AddDevice?) throws -> Bool {
            try leader.run(
                .spendLoginToken(SpendLoginToken(tokenMAC: [token], device: device))
            ).facts != nil
        }
        for token in 1...3 as ClosedRange<UInt8> {
            let issue = IssueLoginToken(userID: alice, tokenMAC: [token], expiresAt: .distantFuture)
            _ = try leader.run(.issueLoginToken(issue))
        }
        var otherUsersDevice = device("X")
        otherUsersDevice.userID = "@b:t"
        #expect(try !spend(1, on: otherUsersDevice))
        #expect(try spend(1, on: device("A")))
        #expect(try !spend(1, on: device("B")))
        #expect(try leader.reader.devices(alice).map(\.deviceID) == ["A"])
        _ = try leader.run(newPassword)
        #expect(try !spend(2, on: device("B")))
        #expect(try !spend(3, on: nil))
    }
}
