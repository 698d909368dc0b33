// swift-format-ignore-file

package import MatrixModel

// The results of the role, access and approval commands.

/// The role of an account. `provisionedBy` lists user IDs, separated by spaces, and `note` states
/// why the role is restricted.
package struct RoleResponse: Codable, Sendable {
    package let userID: UserID
    package let role: String
    @Nullable package var groupProvider: String?
    package let provisionedBy: String
    @Nullable package var note: String?
    package init(userID: UserID, role: String, provisionedBy: String) {
        (self.userID, self.role, self.provisionedBy) = (userID, role, provisionedBy)
    }
}

/// The result of `role.list`.
package struct RoleListResponse: Codable, Sendable {
    package let roles: [RoleResponse]
    package init(roles: [RoleResponse]) { self.roles = roles }
}

/// The result of `access.explain`.
package struct AccessExplainResponse: Codable, Sendable {
    package let permission: String
    package let description: String
    package let allowed: String
    package let reason: String
    @Flattened package var holder: RoleResponse
    package init(
        permission: String, description: String, allowed: String, reason: String,
        holder: RoleResponse
    ) {
        (self.permission, self.description, self.allowed) = (permission, description, allowed)
        (self.reason, self.holder) = (reason, holder)
    }
}

/// One network of an IP allowlist or denylist. `rule` is `allow` or `deny`.
package struct IPRuleSummary: Codable, Sendable {
    package let scope: String
    package let rule: String
    package let network: String
    package init(scope: String, rule: String, network: String) {
        (self.scope, self.rule, self.network) = (scope, rule, network)
    }
}

/// The result of `access.list`. Only a remote caller receives `clientAddress`.
package struct AccessListResponse: Codable, Sendable {
    package let rules: [IPRuleSummary]
    package var pendingConfirmation: [IPRuleSummary]?
    package var confirmWithinSeconds: Int64?
    package var clientAddress: String?
    package init(rules: [IPRuleSummary]) { self.rules = rules }
}

/// The result of `access.change`. A change that needs confirmation has a `warning` instead of a
/// `summary`.
package struct AccessChangeResponse: Codable, Sendable {
    package let scope: String
    package let summary: String?
    package let pendingConfirmation: Bool
    package let warning: String?
    package init(
        scope: String, summary: String? = nil, pendingConfirmation: Bool, warning: String? = nil
    ) {
        (self.scope, self.summary, self.pendingConfirmation) = (scope, summary, pendingConfirmation)
        self.warning = warning
    }
}

/// The result of `access.confirm`.
package struct AccessConfirmResponse: Codable, Sendable {
    package let confirmed: Bool
    package init(confirmed: Bool) { self.confirmed = confirmed }
}

/// A request that needs two-person approval. Times are milliseconds since the Unix epoch.
/// `approval.list` omits `approvers` and `nextStep`.
package struct ApprovalResponse: Codable, Sendable {
    /// Whether the request has been approved.
    package enum State: String, AdminChoice { case pending, approved }

    package let id: String
    package let action: String
    package let target: String
    package let state: State
    package let requestedBy: String
    package let requestedAt: Int64
    @Nullable package var expiresAt: Int64?
    package var approvers: [String]?
    package var nextStep: String?
    package init(
        id: String, action: String, target: String, state: State, requestedBy: String,
        requestedAt: Int64, expiresAt: Int64?
    ) {
        (self.id, self.target, self.state, self.requestedBy) = (id, target, state, requestedBy)
        (self.action, self.requestedAt) = (action, requestedAt)
        self.expiresAt = expiresAt
    }
}

/// The result of `approval.list`.
package struct ApprovalListResponse: Codable, Sendable {
    package let approvals: [ApprovalResponse]
    package init(approvals: [ApprovalResponse]) { self.approvals = approvals }
}

/// The result of `approval.approve`. `erasure` is `unrecoverable`, or `destroyed` while the nodes
/// in `pendingNodes` may still be able to decrypt the destroyed key. The approval of any other
/// command has only a `nextStep`.
package struct ApproveResponse: Codable, Sendable {
    package let id: String
    package var erased: String?
    package var erasure: String?
    package var pendingNodes: [Int64]?
    /// The abbreviated IDs of up to 100 files of an erased room that are used elsewhere.
    package var keptFiles: [String]?
    /// Likewise, the files that are held, or that an encrypted message may use.
    package var quarantinedFiles: [String]?
    package var nextStep: String?
    package init(id: String) { self.id = id }
}

/// The result of a sensitive command. For a remote caller, the server may create an approval
/// request instead of running the command.
package enum Approvable<Response: Codable & Sendable>: Codable, Sendable {
    case completed(Response)
    case pending(ApprovalResponse)

    package init(from decoder: any Decoder) throws {
        let approval = try? ApprovalResponse(from: decoder)
        self = try approval.map(Self.pending) ?? .completed(Response(from: decoder))
    }

    package func encode(to encoder: any Encoder) throws {
        switch self {
        case .completed(let response): try response.encode(to: encoder)
        case .pending(let approval): try approval.encode(to: encoder)
        }
    }
}
