import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

@Suite("Kinds of accounts")
struct AccountKindTests {
    @Test(
        "An account is created with its kind",
        arguments: [AccountKind.other, .staff, .external(until: 5)]
    )
    func creation(kind: AccountKind) throws {
        let user: UserID = "@a:t.example"
        let command = CreateAccount(
            userID: user,
            passwordHash: "",
            isAdministrator: false,
            kind: kind,
            device: nil
        )
        #expect(try CreateAccount(versioned: command.withVersion()[...]).kind == kind)
        var leader = try Leader(seed: 1)
        _ = try leader.run(.createAccount(command))
        let row = try #require(try leader.decider.rows.account(user))
        #expect(row.kind == kind && !row.isAdministrator)
        let locks = [row.locks(at: 4), row.locks(at: 5)]
        #expect(locks == [[], kind.isExternal ? .expired : []])
    }
}
