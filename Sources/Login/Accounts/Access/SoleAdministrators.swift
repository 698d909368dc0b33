import Configuration
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The rules that distinguish an administrator who is alone from one who has removed the others.
extension RoleAdministration {
    /// Returns the provisioning chains of all accounts with an administrative role, including
    /// deactivated accounts, according to the local replicas.
    func localAdministrators() throws -> [ProvisioningChain] {
        try gateway.privilegedUsers.map(localChain)
    }

    private func localChain(of user: UserID) throws -> ProvisioningChain {
        let holder = try RoleDirectory(gateway).localHolder(user)
        return try ProvisioningChain(of: holder, rows: gateway.reading.localAccess().roleRow)
    }

    /// Like `localAdministrators`, but includes the changes that were made on other nodes.
    func latestAdministrators() async throws -> [ProvisioningChain] {
        _ = try await gateway.reading.latestOfAccounts()
        _ = try await gateway.reading.latestAccess()
        return try localAdministrators()
    }

    /// Returns the users for whom a delay replaces the second person.
    ///
    /// The result ignores locks, suspensions and the target of a request, because a requester can
    /// change those.
    func soleAdministrators(
        for action: AccessAction,
        among all: [ProvisioningChain]
    ) throws -> Set<UserID> {
        guard gateway.settings.approvals.selfApproval else { return [] }
        let permitted = all.filter { $0.holder.role.approves(action) }
        let present = permitted.filter(\.holder.hasAccount)
        // A removal is recorded before it takes effect, so the records are read last.
        let view = gateway.reading.localAccess()
        var found: Set<UserID> = []
        for chain in permitted where present.allSatisfy({ chain.isRelated(to: $0) }) {
            let user = chain.holder.userID
            // Through a second account, a user can add an approver to their own provisioners.
            guard !chain.isIncomplete, !chain.provisioners.contains(user),
                try !view.roleRow(of: user).hasRemovedApprover
            else { continue }
            found.insert(user)
        }
        return found
    }

    /// Sets `hasRemovedApprover` for the actor and for each of its provisioners, if that user could
    /// lose an approver. Call this before changing the role or the credentials of an account.
    func recordRemovalOfApprovers(byChanging user: UserID) async throws {
        guard let actor, actor != user else { return }
        let subject = try await RoleDirectory(gateway).holder(user)
        guard subject.role.isPrivileged || subject.row.roleGeneration > 0 else { return }
        let affected = try await latestAdministrators().filter {
            $0.holder.hasAccount && $0.holder.role.approves(.decideApprovals)
                && $0.controllers.contains(user)
        }
        for controller in try localChain(of: actor).controllers.sorted() {
            let chain = try localChain(of: controller)
            guard affected.contains(where: { !chain.isRelated(to: $0) }) else { continue }
            try await gateway.retryingOnConflict {
                let holder = try await RoleDirectory(gateway).holder(controller)
                var row = holder.row
                guard !row.hasRemovedApprover else { return }
                row.hasRemovedApprover = true
                try await RoleDirectory(gateway).updateRoleMetadata(SetRole(holder, to: row))
            }
        }
    }
}

extension RoleHolder {
    fileprivate var hasAccount: Bool { restriction != .deactivated && restriction != .missing }
}

extension Role {
    /// Returns whether the role can approve requests that need a permission.
    func approves(_ action: AccessAction) -> Bool {
        [action, AccessAction.decideApprovals].allSatisfy {
            guard case .roles(let roles) = $0.grant else { return false }
            return roles.contains(self)
        }
    }
}
