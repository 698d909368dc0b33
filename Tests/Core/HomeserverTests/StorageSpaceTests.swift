import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

@Suite("A disk that fills up")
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

    private let news = Command.Action.setProfile(
        SetProfile(userID: alice, displayName: "Anna", avatarURL: nil)
    )
    private let logout = Command.Action.removeDevices(
        RemoveDevices(userID: alice, deviceIDs: ["D"])
    )
    private let closing = Command.Action.deactivateAccount(
        DeactivateAccount(userID: alice, erase: true)
    )
    private let keys = Command.Action.createKeys(
        CreateKeys(partition: Leader.partition, count: 1)
    )

    @Test(
        "Its partitions take less and less on, but for what they owe each other",
        arguments: [
            (StorageSpace.enough, false, false), (.low, true, false), (.critical, true, true),
        ]
    )
    func levels(space: StorageSpace, refusesNews: Bool, refusesRelief: Bool) throws {
        // Each for itself: what one of them changes would be under way for the next.
        func refuses(_ action: Command.Action) throws -> Bool {
            var leader = try leader(with: space)
            guard case .rejected(.storageFull) = try leader.decide(action) else { return false }
            return true
        }
        #expect(try refuses(news) == refusesNews)
        #expect(try refuses(logout) == refusesRelief)
        #expect(try refuses(closing) == false)
        #expect(try refuses(keys) == false)
        #expect((space.refusalOfReceipts != nil) == refusesNews)
    }
}
