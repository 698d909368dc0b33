package import MatrixModel
package import Primitives

/// The administrators who could control an account because they created it, reset it or assigned
/// its role, directly or transitively.
///
/// This prevents self-approval through a second account.
package struct ProvisioningChain: Sendable {
    package let holder: RoleHolder
    package private(set) var provisioners: Set<UserID> = []
    /// Whether the account or one of its provisioners may have provisioners that are not recorded.
    package private(set) var isIncomplete: Bool

    package init(of holder: RoleHolder, rows: (UserID) throws -> RoleRow) rethrows {
        self.holder = holder
        isIncomplete = holder.row.hasFullProvisionerList
        var unvisited = holder.row.provisioners
        while let next = unvisited.popLast() {
            // A service token counts as its creator, who is recorded beside it.
            guard next.serviceTokenRole == nil, provisioners.insert(next).inserted else { continue }
            let row = try rows(next)
            isIncomplete = isIncomplete || row.hasFullProvisionerList
            unvisited += row.provisioners
        }
    }

    /// The account and its provisioners.
    package var controllers: Set<UserID> { provisioners.union([holder.userID]) }

    /// Returns whether the accounts are the same, or one is a provisioner of the other.
    package func isRelated(to other: ProvisioningChain) -> Bool {
        holder.userID == other.holder.userID || provisioners.contains(other.holder.userID)
            || other.provisioners.contains(holder.userID)
    }

    /// Returns the reason why the two accounts might belong to one user, or nil if they count as
    /// independent.
    ///
    /// - Parameter allowsSelfApproval: Whether every common provisioner could approve alone.
    package func independenceProblem(
        about other: ProvisioningChain,
        now: WallTime,
        allowsSelfApproval: Bool
    ) -> String? {
        let (one, two) = (holder, other.holder)
        guard one.userID != two.userID else {
            return "the approver and the requester are the same account"
        }
        for (provisioned, provisioner) in [(self, two.userID), (other, one.userID)]
        where provisioned.provisioners.contains(provisioner) {
            return "\(provisioned.holder.userID) was provisioned by \(provisioner)"
        }
        if let unknown = [self, other].first(where: \.isIncomplete) {
            return "\(unknown.holder.userID) has too many provisioners to verify"
        }
        if let shared = provisioners.intersection(other.provisioners).min() {
            // Creating two accounts to approve a request must be no easier than self-approval.
            guard allowsSelfApproval else { return "both accounts were provisioned by \(shared)" }
            let latest = max(one.row.provisionedAt, two.row.provisionedAt)
            if now < latest.adding(milliseconds: ApprovalRow.waitMilliseconds) {
                return
                    "both accounts were provisioned by \(shared), one of them in the last 24 hours"
            }
        }
        let providers = Set([one.row.provider, two.row.provider])
        guard providers.count == 1 || providers.contains("") else {
            return """
                the two roles come from different identity providers, so one user could own both \
                accounts
                """
        }
        return nil
    }
}
