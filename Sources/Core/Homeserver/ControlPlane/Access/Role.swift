/// The role of an account in role-based access control.
///
/// Each account has exactly one role, so an auditor is never also an administrator.
/// `AccessTable.swift` lists the permissions of each role.
package enum Role: UInt8, CaseIterable, Sendable, Hashable {
    case owner = 1
    case administrator = 2
    case `operator` = 3
    case moderator = 4
    case auditor = 5
    case support = 6
    case user = 7
    case bot = 8

    /// The name that is used in the CLI and in messages.
    package var name: String {
        switch self {
        case .owner: "owner"
        case .administrator: "administrator"
        case .operator: "operator"
        case .moderator: "moderator"
        case .auditor: "auditor"
        case .support: "support"
        case .user: "user"
        case .bot: "bot"
        }
    }

    /// A one-sentence description for the permissions reference.
    package var summary: String {
        switch self {
        case .owner:
            "Has every permission that a role can have, and can assign any role."
        case .administrator:
            "Manages users, rooms and the cluster, but cannot read the audit log."
        case .operator:
            "Manages the cluster, but cannot manage users or rooms."
        case .moderator:
            "Handles abuse reports and media, and can erase rooms."
        case .auditor:
            "Has read-only access to the audit log, accounts, roles and cluster status."
        case .support:
            "Unlocks and recovers accounts that have the role `user` or `bot`."
        case .user:
            "Uses Matrix and has no administrative permissions; this is the default role."
        case .bot:
            "Has the same permissions as `user`, but can have separate IP rules."
        }
    }

    package init?(name: String) {
        guard let role = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = role
    }

    /// Resolves the effective role. An account created as an owner, an *initial owner*, is an
    /// owner until it is assigned another role.
    package init(assigned: Role?, isInitialOwner: Bool) {
        self = assigned ?? (isInitialOwner ? .owner : .user)
    }

    /// Whether the role has administrative permissions. Such a role requires a second factor and
    /// can use `warbler login`.
    package var isPrivileged: Bool { self != .user && self != .bot }
}
