import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

/// Tests that an external identity is linked atomically to only one account.
@Suite("Accounts linked to external identities")
struct ExternalAccountTests {
    private let identity = ExternalIdentity(provider: "idp", subject: "s")

    @Test("Of two concurrent claims to one external identity, only one succeeds")
    func claimed() throws {
        var leader = try Leader(withAccount: alice)
        func set(_ user: UserID?, after expected: UserID?) throws -> MatrixError? {
            try leader.run(
                .setExternalAccount(SetExternalAccount("n", userID: user, expectedUserID: expected))
            )
            .rejection
        }
        #expect(try set(alice, after: nil) == nil)
        #expect(try set("@b:t", after: nil) == .changedMeanwhile)
        #expect(try set(alice, after: nil) == nil, "as it is already")
        #expect(try set("@b:t", after: alice) == nil)
        #expect(try set(nil, after: "@b:t") == nil)
        #expect(try set(alice, after: nil) == nil)
    }

    @Test("An external account is created atomically with its linked identity")
    func created() throws {
        var leader = try Leader(withAccount: alice)
        func create(_ user: UserID) throws -> MatrixError? {
            let create = CreateExternalAccount(userID: user, for: identity, displayName: "Ada")
            return try leader.run(.createExternalAccount(create)).rejection
        }
        #expect(try create(alice)?.code == .userInUse)
        #expect(try create("@ada:t") == nil)
        #expect(try leader.decider.rows.encryptedFactors(of: "@ada:t") != nil)
    }

    @Test(
        "A logout at the identity provider invalidates browser sessions and keeps the credentials"
    )
    func ended() throws {
        var leader = try Leader(withAccount: alice)
        let before = try #require(try leader.decider.rows.account(alice))
        #expect(try leader.run(.endBrowserSessions(EndBrowserSessions(of: alice))).rejection == nil)
        let after = try #require(try leader.decider.rows.account(alice))
        #expect(after.passwordVersion == before.passwordVersion + 1)
        #expect(after.encryptedCredentials == before.encryptedCredentials)
    }
}
