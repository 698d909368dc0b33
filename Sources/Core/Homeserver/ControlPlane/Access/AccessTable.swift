/// A permission. Every HTTP route and every `warbler` CLI command requires one.
package enum AccessAction: String, CaseIterable, Sendable {
    // Routes
    case discover, login, chat
    /// The benchmark route, which is served only with `--bench`.
    case bench
    // CLI commands
    case ownAccess = "access.own"
    case manageTokens = "tokens.manage"
    case readCluster = "cluster.read"
    case manageCluster = "cluster.manage"
    case manageAlerts = "alerts.manage"
    case stopBackups = "backups.stop"
    /// Operations that expose all keys, name a path on the server or discard data. This permission
    /// is equivalent to full access.
    case exportData = "data.export"
    case readUsers = "users.read"
    case supportUsers = "users.support"
    case manageUsers = "users.manage"
    case eraseUsers = "users.erase"
    case moderateRooms = "rooms.moderate"
    case manageRooms = "rooms.manage"
    case eraseRooms = "rooms.erase"
    case manageRetention = "retention.manage"
    case readHolds = "holds.read"
    case manageHolds = "holds.manage"
    case exportHolds = "holds.export"
    case readApprovals = "approvals.read"
    case decideApprovals = "approvals.decide"
    case readAccess = "access.read"
    case assignRoles = "roles.assign"
    case manageIPRules = "ip_rules.manage"
    case managePolicies = "policies.manage"
    case readAudit = "audit.read"
    case manageAudit = "audit.manage"
    case readSecurity = "security.read"
    case manageSecurity = "security.manage"
    case readIntegrations = "integrations.read"
    case manageIntegrations = "integrations.manage"
    case stopIntegrations = "integrations.stop"

    /// The set of callers that have a permission.
    package enum Grant: Sendable, Hashable {
        /// All callers, including those who are not logged in.
        case everyone
        /// Any user with a Matrix session, regardless of role.
        case accounts
        /// Users with one of these roles who authenticated with `warbler login`, and root on a
        /// node.
        case roles([Role])
    }

    /// The permission table. Any access that it does not list is denied.
    package var grant: Grant {
        switch self {
        case .discover, .login, .bench: .everyone
        case .chat: .accounts
        case .ownAccess, .manageTokens:
            .roles([.owner, .administrator, .operator, .moderator, .auditor, .support])
        case .readCluster: .roles([.owner, .administrator, .operator, .auditor])
        case .manageCluster: .roles([.owner, .administrator, .operator])
        case .manageAlerts: .roles([.owner, .administrator, .operator])
        case .stopBackups: .roles([.owner])
        case .exportData: .roles([])
        case .readUsers: .roles([.owner, .administrator, .auditor, .support])
        case .supportUsers: .roles([.owner, .administrator, .support])
        case .manageUsers: .roles([.owner, .administrator])
        case .eraseUsers: .roles([.owner, .administrator])
        case .moderateRooms: .roles([.owner, .administrator, .moderator])
        case .manageRooms: .roles([.owner, .administrator])
        case .eraseRooms: .roles([.owner, .administrator, .moderator])
        case .manageRetention: .roles([.owner, .administrator])
        case .readHolds: .roles([.owner, .administrator, .auditor])
        case .manageHolds, .exportHolds: .roles([.owner, .administrator])
        case .readApprovals: .roles([.owner, .administrator, .moderator, .auditor])
        case .decideApprovals: .roles([.owner, .administrator, .moderator])
        case .readAccess: .roles([.owner, .administrator, .auditor])
        case .assignRoles: .roles([.owner, .administrator])
        case .manageIPRules: .roles([.owner])
        case .managePolicies: .roles([.owner, .administrator])
        case .readAudit: .roles([.owner, .auditor])
        case .manageAudit: .roles([.owner])
        case .readSecurity: .roles([.owner, .administrator, .auditor])
        case .manageSecurity: .roles([.owner, .administrator])
        case .readIntegrations: .roles([.owner, .administrator, .operator, .auditor])
        case .manageIntegrations: .roles([.owner, .administrator])
        case .stopIntegrations: .roles([.owner, .administrator, .operator])
        }
    }

    /// Whether the action modifies an account, in which case `Role.manageableRoles` limits the
    /// accounts to which it applies.
    package var changesAccount: Bool {
        [.supportUsers, .manageUsers, .eraseUsers, .assignRoles].contains(self)
    }

    /// Whether remote use of the permission needs two-person approval.
    package var requiresApproval: Bool { isErasure || self == .exportHolds }

    /// Whether the permission is for an erasure, which the server runs as soon as it is approved.
    package var isErasure: Bool { self == .eraseUsers || self == .eraseRooms }

    /// A one-sentence description for the CLI and the permissions reference.
    package var summary: String {
        switch self {
        case .discover:
            "Read public information, such as API versions, health checks and room aliases."
        case .login:
            "Register, log in, refresh tokens and use the login pages."
        case .chat:
            "Use the Matrix Client-Server API as a logged-in user."
        case .bench:
            "Use the benchmark endpoint, which exists only if the server runs with `--bench`."
        case .ownAccess:
            "Check your own permissions, and fetch the hashes that reveal audit log tampering."
        case .manageTokens:
            "Create, list and revoke your own service tokens."
        case .readCluster:
            "View the status of nodes, the cluster, encryption keys, backups and retention."
        case .manageCluster:
            "Drain and remove nodes, rotate keys, verify logs and run restore drills."
        case .manageAlerts:
            "Silence alerts, end silences and send a test alert."
        case .stopBackups:
            "Stop continuous backup to a target, and change the backup window."
        case .exportData:
            """
            Run operations that expose all keys or discard data: start backups, export snapshots, \
            add or remove a media store, add nodes and recover from data or quorum loss.
            """
        case .readUsers:
            "List and view accounts and invitations, and compare accounts with LDAP."
        case .supportUsers:
            "Unlock accounts, end sessions, reset passwords and start account recovery."
        case .manageUsers:
            "Create, invite, lock, suspend, deactivate and reactivate users, and link external identities."
        case .eraseUsers:
            "Deactivate an account and permanently erase its messages and files."
        case .moderateRooms:
            "List and show rooms, handle abuse reports, and list, quarantine and delete media."
        case .manageRooms:
            "Create and archive rooms, and change their members. Access to a private room needs approval."
        case .eraseRooms:
            "Permanently erase the contents of a room by destroying its key."
        case .manageRetention:
            "Set message retention and resume expiry. Deleting needs approval."
        case .readHolds:
            "List the rooms that are under a legal hold."
        case .manageHolds:
            "Place and lift legal holds on rooms. Lifting needs approval."
        case .exportHolds:
            "Export the content of a room that is under a legal hold."
        case .readApprovals:
            "View pending approval requests."
        case .decideApprovals:
            "Approve or cancel requests that you could make yourself."
        case .readAccess:
            "View role assignments, IP rules and the permissions of other users."
        case .assignRoles:
            "Assign roles to accounts."
        case .manageIPRules:
            "Change IP allowlists and denylists."
        case .managePolicies:
            "Change organisation policies. Only an owner can weaken a security policy."
        case .readSecurity:
            "View detected attacks and their evidence."
        case .manageSecurity:
            "Dismiss detections, which lifts their throttles."
        case .readIntegrations:
            "View integrations with their rights, owners and health."
        case .manageIntegrations:
            "Add, change, resume and remove integrations, and resume stopped AI agents."
        case .stopIntegrations:
            "Pause an integration, and stop all AI agents."
        case .readAudit:
            "Search and export the audit log, and view its status."
        case .manageAudit:
            "Set how long audit entries are kept. Shortening the period needs approval."
        }
    }
}

extension Role {
    /// The roles whose accounts this role may modify, and which it may assign, if it has the
    /// corresponding permission.
    ///
    /// None of these roles has a permission that this role lacks, so taking over or creating an
    /// account cannot escalate privileges.
    package var manageableRoles: [Role] {
        switch self {
        case .owner: Role.allCases
        case .administrator: [.operator, .moderator, .support, .user, .bot]
        case .support: [.user, .bot]
        case .operator, .moderator, .auditor, .user, .bot: []
        }
    }

    /// Returns whether this role has every permission of `other`.
    package func includes(_ other: Role) -> Bool {
        self == other || !other.isPrivileged || manageableRoles.contains(other)
    }
}

extension Role {
    /// Returns whether the permission table grants an action to this role.
    package func has(_ action: AccessAction) -> Bool {
        if case .roles(let roles) = action.grant { roles.contains(self) } else { false }
    }
}
