import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests the limits of service tokens, and the deletion of tokens that have ended.
@Suite("Service tokens")
struct ServiceTokenTests {
    private func create(
        _ number: Int,
        _ change: (inout ServiceTokenRow) -> Void = { _ in }
    ) -> Command.Action {
        var row = ServiceTokenRow.golden
        (row.mac, row.expiresAt) = ([UInt8(number)], 1_800_000_000_000)
        row.binding.roleGeneration = 0
        change(&row)
        return .setServiceToken(SetServiceToken(ServiceTokenSet(id: row.id, row: row)))
    }

    @Test("A user with the maximum number of tokens must revoke one before creating another")
    func limit() throws {
        var leader = try Leader(seed: 1, of: .control)
        for number in 0..<SetServiceToken.perUserMax {
            #expect(try leader.run(create(number)).rejection == nil)
        }
        #expect(try leader.run(create(100)).rejection?.code == .userLimitExceeded)
        #expect(try leader.run(create(101) { $0.creator = "@b:t" }).rejection == nil)
        let revocation = SetServiceToken(ServiceTokenSet(id: "00", row: nil))
        #expect(try leader.run(.setServiceToken(revocation)).rejection == nil)
        #expect(try leader.run(.setServiceToken(revocation)).rejection == .noSuchServiceToken)
        #expect(try leader.run(create(100)).rejection == nil)
    }

    @Test(
        "An invalid name is rejected",
        arguments: ["", "a b", "Ä", String(repeating: "a", count: 65)]
    )
    func names(name: String) throws {
        var leader = try Leader(seed: 1, of: .control)
        #expect(try leader.run(create(1) { $0.name = name }).rejection?.code == .invalidParam)
    }

    @Test("A creation deletes the tokens that have ended, and no others")
    func cleanup() throws {
        var leader = try Leader(seed: 1, of: .control)
        _ = try leader.run(create(1) { $0.binding.timelineNumber -= 1 })
        _ = try leader.run(create(2) { $0.binding.revocationCount -= 1 })
        _ = try leader.run(create(3) { $0.expiresAt = 1 })
        _ = try leader.run(create(4) { $0.creator = "@demoted:t" })
        _ = try leader.run(create(5) { ($0.creator, $0.binding.revocationCount) = ("@b:t", 0) })
        var demoted = RoleRow(role: .user)
        demoted.roleGeneration = 1
        try leader.record([.roleSet(RoleSet(userID: "@demoted:t", row: demoted))])
        _ = try leader.run(create(6))
        #expect(try leader.reader.serviceTokens().map(\.id) == ["05", "06"])
    }

    @Test("A token never has a role that its creator's role does not include")
    func limitedRole() {
        let administrator = RoleHolder("@a:t", RoleRow(role: .administrator))
        #expect(administrator.limited(to: .support).role == .support)
        #expect(administrator.limited(to: .auditor).role == .user)
        #expect(administrator.limited(to: .owner).role == .user)
    }
}
