import Accounts
import AdminDefinitions
import AdminProtocol
import GatewayCore
import Homeserver
import MatrixModel

/// What `permit` found.
struct Permit: Sendable {
    let role: Role
    /// It is not done now, but asked for.
    let waits: Bool
}

extension AdminCaller {
    /// The user who sent a remote command, or nil on the local socket.
    var person: UserID? {
        if case .person(let userID, _) = self { UserID(trusted: userID) } else { nil }
    }
}

extension Role {
    /// Returns the highest role that a `role` argument can assign. Groups can assign any role.
    fileprivate static func highest(named name: String) -> Role? {
        name == "groups" ? .owner : Role(name: name)
    }
}

extension AdminRequest {
    var person: UserID? { caller?.person }

    /// The role that it would give to an account.
    fileprivate var roleGiven: Role? {
        if flag("admin") { return .owner }
        return arguments["role"]?.string.flatMap(Role.highest)
    }
}

extension AdminFailure {
    private static let deniedCode = "E-ACCESS-DENIED"
    var isDenial: Bool { code == Self.deniedCode }
    static func denied(_ reason: String) -> AdminFailure {
        AdminFailure(code: deniedCode, message: reason)
    }
}

/// Who may do what: the operator's words for `RoleAdministration`.
extension AdminCommands {
    func roles(_ user: UserID?) -> RoleAdministration {
        RoleAdministration(accountService, by: user)
    }

    /// Throws unless somebody at their desk may, by the rows as they are now. It changes nothing.
    func permit(_ request: AdminRequest, _ rule: CommandRule) throws(AdminFailure) -> Permit {
        let roles = roles(request.person)
        return try waiting { [gateway] in
            // Who may not do it to anybody learns nothing about names.
            var found = try await roles.require(rule.action)
            if rule.action.changesAccount, let name = request.arguments["name"]?.string {
                found = try await roles.require(
                    rule.action,
                    on: roles.holder(named: name),
                    giving: request.roleGiven
                )
            }
            if rule.action == .eraseUsers, !found.waits, let person = request.person {
                found.waits = try await !gateway.mayEraseItself(person)
            }
            return Permit(role: found.holder?.role ?? .person, waits: found.waits)
        }
    }

    /// Before a command that lets its caller into an account.
    func patronize(_ request: AdminRequest, _ rule: CommandRule) throws(AdminFailure) {
        guard let account = rule.opens, request.person != nil else { return }
        let (roles, name) = (roles(request.person), try request.text("name"))
        let isNew = account == .new
        try waiting { try await roles.patronize(name, by: rule.action, isNew: isNew) }
    }

    func giveRole(
        _ request: RoleAssignRequest,
        by caller: AdminCaller
    ) throws(AdminFailure) -> AdminValue {
        let (roles, name) = (roles(caller.person), request.name)
        let role = try role(named: request.role)
        return Self.value(of: try waiting { try await roles.give(role, to: name) })
    }

    /// Nil for `groups`.
    private func role(named name: String) throws(AdminFailure) -> Role? {
        guard Role.highest(named: name) != nil else {
            let names = Role.allCases.map(\.name).joined(separator: ", ")
            throw .badArgument("Unknown role. Use one of: \(names), groups.")
        }
        return Role(name: name)
    }

    func listRoles() throws(AdminFailure) -> AdminValue {
        let holders = try waiting { [gateway] in try await gateway.holders { $0 != .person } }
        return ["roles": .array(holders.map(Self.value))]
    }

    private static func value(of holder: RoleHolder) -> AdminValue {
        let row = holder.row
        return [
            "user_id": .string(holder.userID.raw), "role": .string(holder.role.name),
            "group_provider": row.provider.isEmpty ? .null : .string(row.provider),
            "provisioned_by": .string(row.patrons.map(\.raw).joined(separator: " ")),
            "note": holder.obstacle.map { .string($0.rawValue) } ?? .null,
        ]
    }

    func explainAccess(
        _ request: AccessExplainRequest,
        by caller: AdminCaller
    ) throws(AdminFailure) -> AdminValue {
        let (roles, who, name) = (
            roles(caller.person), request.user, request.permission
        )
        guard let action = AccessAction(rawValue: name) ?? CommandRule.all[name]?.action else {
            let names = AccessAction.allCases.map(\.rawValue).joined(separator: ", ")
            throw .badArgument(
                """
                Unknown command or permission. Specify a command, such as `user lock`, or one of: \
                \(names).
                """
            )
        }
        if let name = request.role { _ = try role(named: name) }
        let given = request.role.flatMap(Role.highest)
        let on = request.target
        let (holder, verdict) = try waiting {
            let holder = try await roles.holder(named: who)
            if holder.userID != caller.person { try await roles.require(.readAccess) }
            // It tells their role.
            if on != nil { try await roles.require(.readUsers) }
            var subject: RoleHolder?
            if let on {
                subject = try await roles.holder(named: on)
            }
            let chats = action.grant == .accounts && holder.loggedInAnew.obstacle == nil
            let asker: Access.Asker = chats ? .chatSession : .desk(holder)
            return (holder, Access.decide(asker, action, on: subject, giving: given))
        }
        var (may, reason) = (verdict.answer, verdict.reason)
        if may != .no, let address = request.from,
            let list = try list(keeping: holder.role, from: action, at: address)
        {
            may = .no
            reason += " However, the IP rules of the scope \"\(list)\" block this address."
        }
        let answer: [AdminValue.Member] = [
            .init("permission", .string(action.rawValue)),
            .init("description", .string(action.summary)),
            .init("allowed", .string(may.rawValue)),
            .init("reason", .string(reason)),
        ]
        return .object(answer + (Self.value(of: holder).object ?? []))
    }
}
