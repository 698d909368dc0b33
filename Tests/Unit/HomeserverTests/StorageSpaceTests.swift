import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

/// Tests the commands that partitions accept and reject as the disk fills.
@Suite("Low disk space")
struct StorageSpaceTests {
    private func leader(with space: StorageSpace) throws -> Leader {
        var leader = try Leader(seed: 1)
        let account = CreateAccount(
            userID: alice,
            passwordHash: "$h$",
            isAdministrator: false,
            device: AddDevice(userID: alice, deviceID: "D", tokenMAC: [1], displayName: nil)
        )
        _ = try leader.run(.createAccount(account))
        leader.space = space
        return leader
    }

    private let ordinaryWrite = Command.Action.setProfile(
        SetProfile(userID: alice, displayName: "Anna", avatarURL: nil)
    )
    private let logout = Command.Action.removeDevices(
        RemoveDevices(userID: alice, deviceIDs: ["D"])
    )
    private let deactivation = Command.Action.deactivateAccount(
        DeactivateAccount(userID: alice, erase: true)
    )
    private let keys = Command.Action.createKeys(
        CreateKeys(partition: Leader.partition, count: 1)
    )

    @Test(
        "Partitions reject more commands as the disk fills, but always accept deactivation and key creation",
        arguments: [
            (StorageSpace.enough, false, false), (.low, true, false), (.critical, true, true),
        ]
    )
    func levels(space: StorageSpace, rejectsWrites: Bool, rejectsLogout: Bool) throws {
        // Each command gets a new leader, because its changes would be in flight for the next
        // command.
        func rejects(_ action: Command.Action) throws -> Bool {
            var leader = try leader(with: space)
            guard case .rejected(.storageFull) = try leader.decide(action) else { return false }
            return true
        }
        #expect(try rejects(ordinaryWrite) == rejectsWrites)
        #expect(try rejects(logout) == rejectsLogout)
        #expect(try rejects(deactivation) == false)
        #expect(try rejects(keys) == false)
        for (action, isRejected) in [(deactivation, false), (logout, rejectsLogout)] {
            let confirmed = Confirmed(userID: alice, passwordVersion: 0, action: action)
            #expect(try rejects(.confirmed(confirmed)) == isRejected)
        }
        #expect(try rejects(.usingReserve(UsingReserve(logout))) == false)
        #expect(try rejects(.usingReserve(UsingReserve(ordinaryWrite))) == rejectsWrites)
        #expect((space.receiptRejection != nil) == rejectsWrites)
    }
}
