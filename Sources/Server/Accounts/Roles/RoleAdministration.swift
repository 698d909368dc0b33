package import GatewayCore
package import Homeserver
package import MatrixModel
import Primitives

/// Somebody may not do what they asked for.
package struct AccessRefusal: Error, Sendable {
    package let reason: String
}

/// What one person asks about roles, and does to them.
package struct RoleAdministration: Sendable {
    package let accounts: AccountService
    package var gateway: Gateway { accounts.gateway }
    /// Nil for the local socket.
    let actor: UserID?

    package init(_ accounts: AccountService, by actor: UserID?) {
        self.accounts = accounts
        self.actor = actor
    }

    /// - Parameter name: a local part or a whole user ID.
    package func holder(named name: String) async throws -> RoleHolder {
        try await gateway.holder(AccountAdministration(accounts).userID(name))
    }

    /// Throws unless the table allows it.
    /// - Returns: as whom, for the local socket nobody; and whether it has to wait for approval.
    @discardableResult
    package func require(
        _ action: AccessAction,
        on subject: RoleHolder? = nil,
        giving role: Role? = nil
    ) async throws -> (holder: RoleHolder?, waits: Bool) {
        var own: RoleHolder?
        if let actor { own = try await gateway.holder(actor) }
        let verdict = Access.decide(
            own.map { .desk($0) } ?? .machine,
            action,
            on: subject,
            giving: role
        )
        guard verdict.answer != .no else { throw AccessRefusal(reason: verdict.reason) }
        return (own, verdict.answer == .withSecondPerson)
    }

    /// - Parameter role: nil leaves it to providers' groups, which may give more than anybody but an owner.
    package func give(_ role: Role?, to name: String) async throws -> RoleHolder {
        try await gateway.replacing {
            let subject = try await holder(named: name)
            let own = try await require(.assignRoles, on: subject, giving: role ?? .owner).holder
            guard subject.obstacle != .missing, subject.obstacle != .closed else {
                throw MatrixError.notFound(
                    "User \(subject.userID) does not exist or is deactivated."
                )
            }
            var row = subject.row
            row.role = role ?? .person
            row.provider = role == nil ? RoleRow.anyProvider : ""
            row.lapsesAt = .zero
            // Root vouches for them.
            if own == nil { row.patrons = [] }
            if let actor, actor != subject.userID, !subject.role.includes(role ?? .person) {
                row.add(patron: actor, at: gateway.time)
            }
            var others = role == .owner ? [] : try await gateway.heirs(of: subject)
            if let own { others.append(own) }
            _ = try await gateway.perform(
                .setRole(SetRole(subject, to: row, relyingOn: others)),
                in: .control
            )
        }
        return try await holder(named: name)
    }

    /// Notes that the actor is about to have a way into an account.
    /// - Parameter isNew: they make it, which fails where it is there.
    package func patronize(_ name: String, by action: AccessAction, isNew: Bool) async throws {
        guard let actor else { return }
        try await gateway.replacing {
            let subject = try await holder(named: name)
            guard subject.userID != actor, isNew == (subject.obstacle == .missing) else { return }
            try await require(action, on: subject)
            var row = subject.row
            row.add(patron: actor, at: gateway.time)
            try await gateway.keepBooks(SetRole(subject, to: row))
        }
    }
}
