/// What can be allowed. Every route and every command of `warbler` names one.
package enum AccessAction: String, CaseIterable, Sendable {
    // Routes
    case discover, login, chat
    /// Served with `--bench` only.
    case bench
    // Commands
    case ownAccess = "access.own"
    case readCluster = "cluster.read"
    case manageCluster = "cluster.manage"
    case stopBackups = "backups.stop"
    /// Hands out all keys, names a path on the server, or gives up data: who may this may everything.
    case exportData = "data.export"
    case readUsers = "users.read"
    case supportUsers = "users.support"
    case manageUsers = "users.manage"
    case eraseUsers = "users.erase"
    case moderateRooms = "rooms.moderate"
    case eraseRooms = "rooms.erase"
    case readApprovals = "approvals.read"
    case decideApprovals = "approvals.decide"
    case readAccess = "access.read"
    case assignRoles = "roles.assign"
    case manageIPRules = "ip_rules.manage"
    case readAudit = "audit.read"

    package enum Grant: Sendable, Hashable {
        /// Also who is not logged in.
        case anybody
        /// Whoever is logged in to chat, whatever their role.
        case accounts
        /// By `warbler login`. Root on a node may as well, and nobody else.
        case roles([Role])
    }

    /// **The table.** What does not stand here is refused.
    package var grant: Grant {
        switch self {
        case .discover, .login, .bench: .anybody
        case .chat: .accounts
        case .ownAccess:
            .roles([.owner, .administrator, .operator, .moderator, .auditor, .support])
        case .readCluster: .roles([.owner, .administrator, .operator, .auditor])
        case .manageCluster: .roles([.owner, .administrator, .operator])
        case .stopBackups: .roles([.owner])
        case .exportData: .roles([])
        case .readUsers: .roles([.owner, .administrator, .auditor, .support])
        case .supportUsers: .roles([.owner, .administrator, .support])
        case .manageUsers: .roles([.owner, .administrator])
        case .eraseUsers: .roles([.owner, .administrator])
        case .moderateRooms: .roles([.owner, .administrator, .moderator])
        case .eraseRooms: .roles([.owner, .administrator, .moderator])
        case .readApprovals: .roles([.owner, .administrator, .moderator, .auditor])
        case .decideApprovals: .roles([.owner, .administrator, .moderator])
        case .readAccess: .roles([.owner, .administrator, .auditor])
        case .assignRoles: .roles([.owner, .administrator])
        case .manageIPRules: .roles([.owner])
        case .readAudit: .roles([.owner, .auditor])
        }
    }

    /// Whether it changes an account: then it matters whose (`Role.reach`).
    package var changesAccount: Bool {
        [.supportUsers, .manageUsers, .eraseUsers, .assignRoles].contains(self)
    }

    /// Whether remote use of the permission needs two-person approval.
    package var requiresApproval: Bool { self == .eraseUsers || self == .eraseRooms }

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
            "Use the benchmark endpoints, which exist only if the server runs with `--bench`."
        case .ownAccess:
            "Check your own permissions, and fetch the hashes that reveal audit log tampering."
        case .readCluster:
            "View the status of nodes, the cluster, encryption keys and backups."
        case .manageCluster:
            "Drain and remove nodes, rotate keys, verify logs and run restore drills."
        case .stopBackups:
            "Stop continuous backup to a target."
        case .exportData:
            """
            Run operations that expose all keys or discard data: start backups, export snapshots, \
            add nodes and recover from data or quorum loss.
            """
        case .readUsers:
            "List and view accounts, and compare them with LDAP."
        case .supportUsers:
            "Unlock accounts, reset passwords and start account recovery."
        case .manageUsers:
            "Create, invite, lock and deactivate users, and link their external identities."
        case .eraseUsers:
            "Deactivate an account and permanently erase its messages and files."
        case .moderateRooms:
            "List and close abuse reports, and list, quarantine and delete media."
        case .eraseRooms:
            "Permanently erase the contents of a room by destroying its key."
        case .readApprovals:
            "View pending erasure requests."
        case .decideApprovals:
            "Approve or cancel erasure requests that you could make yourself."
        case .readAccess:
            "View role assignments, IP rules and the permissions of other users."
        case .assignRoles:
            "Assign roles to accounts."
        case .manageIPRules:
            "Change IP allowlists and denylists."
        case .readAudit:
            "Search and export the audit log, and view its status."
        }
    }
}

extension Role {
    /// Whose accounts it may change, and which roles it may give, where the table lets it do either. None of them may
    /// anything that it may not: so nobody gains by taking over an account, or by making one.
    package var reach: [Role] {
        switch self {
        case .owner: Role.allCases
        case .administrator: [.operator, .moderator, .support, .person, .bot]
        case .support: [.person, .bot]
        case .operator, .moderator, .auditor, .person, .bot: []
        }
    }

    /// Whether it may all that the other may.
    package func includes(_ other: Role) -> Bool {
        self == other || !other.isPrivileged || reach.contains(other)
    }
}
