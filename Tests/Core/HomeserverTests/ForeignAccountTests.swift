import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

@Suite("Accounts that people of other systems open")
struct ForeignAccountTests {
    private let identity = ForeignIdentity(provider: "idp", subject: "s")

    @Test("Of two who claim an account elsewhere for themselves at once, one has it")
    func claimed() throws {
        var leader = try Leader(withAccount: alice)
        func set(_ user: UserID?, after basis: UserID?) throws -> MatrixError? {
            try leader.run(.setForeignAccount(SetForeignAccount("n", userID: user, basis: basis)))
                .rejection
        }
        #expect(try set(alice, after: nil) == nil)
        #expect(try set("@b:t", after: nil) == .changedMeanwhile)
        #expect(try set(alice, after: nil) == nil, "as it is already")
        #expect(try set("@b:t", after: alice) == nil)
        #expect(try set(nil, after: "@b:t") == nil)
        #expect(try set(alice, after: nil) == nil)
    }

    @Test("An account without a password is there with what opens it, or not at all")
    func created() throws {
        var leader = try Leader(withAccount: alice)
        func create(_ user: UserID) throws -> MatrixError? {
            let create = CreateForeignAccount(userID: user, for: identity, displayName: "Ada")
            return try leader.run(.createForeignAccount(create)).rejection
        }
        #expect(try create(alice)?.code == .userInUse)
        #expect(try create("@ada:t") == nil)
        #expect(try leader.decider.rows.sealedFactors(of: "@ada:t") != nil)
    }

    @Test("A logout elsewhere voids what was shown, and leaves the devices")
    func ended() throws {
        var leader = try Leader(withAccount: alice)
        let before = try #require(try leader.decider.rows.account(alice))
        #expect(try leader.run(.endPageSessions(EndPageSessions(of: alice))).rejection == nil)
        let after = try #require(try leader.decider.rows.account(alice))
        #expect(after.passwordVersion == before.passwordVersion + 1)
        #expect(after.sealedCredentials == before.sealedCredentials)
    }
}
