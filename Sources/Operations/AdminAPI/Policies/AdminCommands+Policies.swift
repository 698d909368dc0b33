import Accounts
import AdminProtocol
import ClusterService
import Configuration
import GatewayCore
import Homeserver
import Primitives
import Queries

/// The commands that show and change organisation policies.
extension AdminCommands {
    func listPolicies() throws -> PolicyListResponse {
        let policies = try latestPolicies()
        return PolicyListResponse(policies: Policy.allCases.map { describe($0, in: policies) })
    }

    func setPolicy(_ request: PolicySetRequest, as role: Role) throws -> PolicyResponse {
        let policy = try unlockedPolicy(named: request.name)
        // An unset variable in a script must not reset a policy.
        guard let value = policy == .logo ? request.image : request.value, !value.isEmpty else {
            throw AdminFailure.missingArgument(policy == .logo ? "image" : "value")
        }
        if let problem = policy.problem(with: value, in: configuration) {
            throw AdminFailure.badArgument(problem)
        }
        return try store(value, of: policy, as: role)
    }

    func resetPolicy(_ request: NameRequest, as role: Role) throws -> PolicyResponse {
        try store("", of: unlockedPolicy(named: request.name), as: role)
    }

    private func store(_ value: String, of policy: Policy, as role: Role) throws -> PolicyResponse {
        let name = ByteString(policy.rawValue)
        var expected: PolicyRow?
        if policy.isSecurity, role != .owner {
            let stored = try latestPolicies().stored[policy] ?? [""]
            guard !policy.isWeakened(by: value, from: stored) else {
                throw AdminFailure.denied(
                    "This change can weaken `\(policy.rawValue)`. Ask an owner to make it."
                )
            }
            expected = PolicyRow(name, isSecurity: true, values: stored)
        }
        // A user who later registered a mistyped name would receive the alerts.
        for member in Configuration().applying([policy: [value]]).alerts.roomMembers {
            _ = try waiting { try await AccountAdministration(accountService).find(member) }
        }
        let row = PolicyRow(name, isSecurity: policy.isSecurity, values: [value])
        _ = try submit(.setPolicy(SetPolicy(row, replacing: expected)), to: .control)
        return describe(policy, in: try latestPolicies())
    }

    private func unlockedPolicy(named name: String) throws -> Policy {
        guard let policy = Policy(rawValue: name) else {
            throw AdminFailure.badArgument(
                "No policy has this name. Run `warbler policy list` for the names."
            )
        }
        guard !configuration.locks(policy) else {
            throw AdminFailure.badArgument(
                """
                `\(name)` is locked, because the configuration of this node sets it. Remove it \
                there and restart the node. `warbler config prune FILE` removes all default values.
                """
            )
        }
        return policy
    }

    private func latestPolicies() throws -> Policies {
        let rows = try waiting { [gateway] in try await gateway.reading.latestPolicies() }
        return gateway.settings.configuredPolicies.applying(rows)
    }

    private func describe(_ policy: Policy, in policies: Policies) -> PolicyResponse {
        let isLocked = configuration.locks(policy)
        let isStored = !isLocked && policies.stored[policy, default: [""]] != [""]
        return PolicyResponse(
            name: policy.rawValue,
            value: policy.value(in: policies.configuration),
            origin: isStored ? "policy" : configuration.origin(of: policy.rawValue).rawValue,
            locked: isLocked,
            lockedOn: view.peers(locking: policy),
            security: policy.isSecurity
        )
    }
}
