import AdminProtocol
import ArgumentParser

/// The `warbler role` command group.
struct RoleCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "role",
        abstract: "Assign and list roles for role-based access control (RBAC).",
        discussion: """
            Each account has exactly one role:

              owner          has every permission that a role can have
              administrator  manages users, rooms and the cluster; no audit log access
              operator       manages the cluster; cannot manage users
              moderator      handles abuse reports and media, and erases rooms
              auditor        has read-only access, including the audit log
              support        unlocks and recovers accounts with the role user or bot
              user           uses Matrix only (the default)
              bot            like user; lets you give bots their own IP rules

            A role's permissions apply only after `warbler login`, never in a Matrix client. No \
            role can start a backup, export a snapshot, add a node or recover from data or quorum \
            loss; run those commands on a node. `warbler guide Permissions` lists the \
            permissions of each role.
            """,
        subcommands: [RoleAssign.self, RoleList.self]
    )
}

struct RoleAssign: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "assign",
        abstract: "Assign a role to an account, replacing its current role.",
        discussion: """
            To revoke an administrative role, assign the role `user`. An assigned role overrides \
            roles from OIDC or LDAP groups. Specify `groups` instead of a role to let group \
            membership determine the role again. The role of the last owner cannot be changed.
            """
    )

    @Argument(help: "The user name (alice) or full user ID (@alice:example.org).") var name: String
    @Argument(
        help: """
            One of owner, administrator, operator, moderator, auditor, support, user, bot or \
            groups.
            """
    )
    var role: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(try node.call(\.roleAssign, .init(name: name, role: role)))
    }
}

struct RoleList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List all accounts whose role is not `user`.",
        discussion:
            """
            The output shows the OIDC or LDAP provider whose groups granted the role, if any. It \
            also shows the account's provisioners: the administrators who remotely created the \
            account, reset its credentials, linked an identity to it or assigned its role. A \
            provisioner could control the account, so an account and its provisioner cannot \
            approve each other's erasure requests.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.roleList)
        node.show(response, asText: response.roles)
    }
}

struct AccessCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "access",
        abstract: "Check permissions and manage IP allowlists and denylists.",
        subcommands: [
            AccessExplain.self, AccessListCommand.self, AccessAllow.self, AccessDeny.self,
            AccessRemove.self, AccessClear.self, AccessConfirm.self,
        ]
    )
}

struct AccessExplain: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "explain",
        abstract: "Explain whether a user is allowed to run a command, and why.",
        discussion: """
            The command changes nothing. For example, to check whether sam can unlock alice:

              warbler access explain sam user unlock --target alice
            """
    )

    @Argument(help: "The user name (alice) or full user ID (@alice:example.org).") var user: String
    @Argument(
        help: ArgumentHelp(
            """
            A command (such as user lock) or a permission (such as users.erase). \
            `warbler guide Permissions` lists the permissions.
            """,
            valueName: "command-or-permission"
        )
    )
    var action: [String]
    @Option(help: ArgumentHelp("The account on which the command would act.", valueName: "name"))
    var target: String?
    @Option(help: ArgumentHelp("The role that the command would assign.", valueName: "role"))
    var assignRole: String?
    @Option(
        help: ArgumentHelp(
            "Also check the IP rules for a request from this IP address.",
            valueName: "address"
        )
    )
    var from: String?
    @OptionGroup var node: NodeOptions

    func run() throws {
        let request = AccessExplainRequest(
            user: user,
            permission: action.joined(separator: "."),
            target: target,
            role: assignRole,
            from: from
        )
        node.show(try node.call(\.accessExplain, request))
    }
}
