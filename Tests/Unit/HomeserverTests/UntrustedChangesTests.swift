import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests which changes a restore applies after an attack.
@Suite("Untrusted changes")
struct UntrustedChangesTests {
    private func restore(
        _ later: [Fact],
        confirming selectors: String...
    ) -> (untrusted: UntrustedChanges, changes: RestoredChanges) {
        var changes = RestoredChanges()
        for user: UserID in ["@a:t", "@b:t"] {
            let account = AccountCreated(
                userID: user,
                keyID: 9,
                createdAt: 1,
                isAdministrator: false,
                encryptedCredentials: [1]
            )
            changes.restore(.accountCreated(account))
        }
        var untrusted = UntrustedChanges(
            confirming: selectors.compactMap { LaterChange.Selector($0) }
        )
        for fact in later { untrusted.record(fact, at: .zero, of: .control) }
        _ = untrusted.apply(to: &changes)
        return (untrusted, changes)
    }

    @Test("Only the confirmed subject is erased, and only once")
    func erasure() {
        let users: [UserID] = ["@a:t", "@b:t", "@a:t"]
        let later = users.map {
            Fact.accountDeactivated(AccountDeactivated(userID: $0, erased: true))
        }
        let (untrusted, changes) = restore(later, confirming: "erasure:@a:t", "lock")
        #expect(untrusted.all.count == 2)
        #expect(untrusted.unusedConfirmations.map(\.description) == ["lock"])
        #expect(changes.facts(of: .control, hasGaps: false) == [later[0]])
        var erased: [String?] = []
        let control = changes.controlFacts(pausingIntegrations: false, pausingExpiry: false)
        for case .approvalSet(let fact) in control { erased.append(fact.row?.subject.raw) }
        #expect(erased == ["@a:t"])
    }

    @Test("A confirmation neither sets a password nor removes a lock")
    func onlyRestricts() {
        let later: [Fact] = [
            .credentialsChanged(
                CredentialsChanged(userID: "@a:t", encryptedCredentials: [6], passwordVersion: 2)
            ),
            .accountLocked(AccountLocked(userID: "@a:t", locks: [])),
        ]
        let lock = Fact.accountLocked(AccountLocked(userID: "@a:t", locks: .byAdministrator))
        let changes = restore(later, confirming: "credentials", "lock").changes
        #expect(changes.facts(of: .control, hasGaps: false) == [lock])
    }
}
