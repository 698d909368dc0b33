import IdentityProviders
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests the users that an LDAP sync locks and unlocks.
@Suite("LDAP sync planning")
struct ProviderSyncPlanTests {
    /// Returns `count` users numbered from 0, of whom the first `locked` are already locked.
    private func members(_ count: Int, locked: Int = 0) -> [ProviderSyncPlan.Member] {
        (0..<count).map {
            ProviderSyncPlan.Member(userID: "@\($0):a", subjects: ["\($0)"], isLocked: $0 < locked)
        }
    }

    private func makePlan(
        _ members: [ProviderSyncPlan.Member],
        without missing: Range<Int>
    ) -> ProviderSyncPlan {
        ProviderSyncPlan(of: members, missing: Set(missing.map { "\($0)" }))
    }

    @Test("Users missing from LDAP are locked, and users who return are unlocked")
    func changes() {
        let plan = makePlan(members(10, locked: 3), without: 2..<5)
        #expect(plan.missing == ["@3:a", "@4:a"])
        #expect(plan.returned == ["@0:a", "@1:a"])
        #expect(makePlan(members(10), without: 0..<0).missing.isEmpty)
    }

    @Test("Users who are already locked do not count towards the total")
    func lockedBefore() {
        let plan = makePlan(members(100, locked: 50), without: 0..<56)
        #expect(plan.missing.count == 6)
        #expect(plan.total == 50)
    }
}
