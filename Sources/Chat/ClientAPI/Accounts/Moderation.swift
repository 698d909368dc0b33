import Accounts
import Commands
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The server administration endpoints. They accept only the token of `warbler login`, because a
/// Matrix session carries no role.
/// <https://spec.matrix.org/v1.19/client-server-api/#server-administration>
extension Endpoint {
    static let getLock = Endpoint(
        .get,
        "/admin/lock/{userId}",
        prefixes: APIPrefixes.first,
        byHolderOf: .cliLogin,
        from: .clientOrAdmin,
        counts: .request,
        work: .account { call in
            let account = try await call.inspectedAccount(as: "user.show")
            return Reply { $0.member("locked", !account.locks.isEmpty) }
        }
    )

    static let setLock = Endpoint(
        .put,
        "/admin/lock/{userId}",
        prefixes: APIPrefixes.first,
        byHolderOf: .cliLogin,
        from: .clientOrAdmin,
        counts: .request,
        work: .account { call in
            let account = try await call.restrict(.byAdministrator)
            return Reply { $0.member("locked", !account.locks.isEmpty) }
        }
    )

    static let getSuspension = Endpoint(
        .get,
        "/admin/suspend/{userId}",
        prefixes: APIPrefixes.first,
        byHolderOf: .cliLogin,
        from: .clientOrAdmin,
        counts: .request,
        work: .account { call in
            let account = try await call.inspectedAccount(as: "user.show")
            return Reply { $0.member("suspended", account.isSuspended) }
        }
    )

    static let setSuspension = Endpoint(
        .put,
        "/admin/suspend/{userId}",
        prefixes: APIPrefixes.first,
        byHolderOf: .cliLogin,
        from: .clientOrAdmin,
        counts: .request,
        work: .account { call in
            let account = try await call.restrict(.suspension)
            return Reply { $0.member("suspended", account.isSuspended) }
        }
    )

    static let whois = Endpoint(
        .get,
        "/admin/whois/{userId}",
        byHolderOf: .cliLogin,
        from: .clientOrAdmin,
        counts: .request,
        work: .account { call in
            let account = try await call.inspectedAccount(as: "user.whois", allowsRoles: true)
            let devices = try account.deviceIDs().map { device -> JSONValue.Member in
                var connections: [JSONValue] = []
                if let seen = call.gateway.lastSeen[account.userID, device] {
                    let time = JSONValue.integer(Int64(seen.time.milliseconds))
                    connections.append(["ip": .string(seen.address), "last_seen": time])
                }
                let session: JSONValue = ["connections": .array(connections)]
                return JSONValue.Member(device.raw, ["sessions": .array([session])])
            }
            return Reply(["devices": .object(devices), "user_id": .string(account.userID.raw)])
        }
    )
}

extension CredentialVerifier where Services == ClientServices {
    fileprivate static var cliLogin: Self {
        Self(
            secret: { call, _ in call.request.bearerToken },
            verify: { try await AccountCall($0, $1.accounts).administrator() }
        )
    }
}

extension AccountCall {
    /// Returns the account in the path, and records the read in the audit log.
    fileprivate func inspectedAccount(
        as name: String,
        allowsRoles: Bool = false
    ) async throws -> AccountView {
        let actor = try base.credential(RoleHolder.self)
        let (account, event) = try await target(of: actor, .readUsers, name, allowsRoles)
        try await gateway.record(event)
        return account
    }

    /// Sets or lifts a lock or a suspension of the account in the path, and returns the account.
    fileprivate func restrict(_ reason: AccountLocks) async throws -> AccountView {
        let actor = try base.credential(RoleHolder.self)
        let isLock = reason != .suspension
        guard let isOn = try isLock ? body().flag("locked") : body().flag("suspended") else {
            throw MatrixError.missingParam(isLock ? "locked" : "suspended")
        }
        let name = "user." + (isOn ? "" : "un") + (isLock ? "lock" : "suspend")
        let action: AccessAction = isLock && !isOn ? .supportUsers : .manageUsers
        let (account, event) = try await target(of: actor, action, name, false)
        try await AuditScope.recording(event) { [gateway] in
            try await RoleDirectory(gateway).lock(account.userID, for: reason, isOn)
        }
        return try await gateway.account(account.userID, .confirmedIfReachable) ?? account
    }

    /// Authenticates the caller. A valid Matrix session gets status 403, because 401 would log its
    /// client out.
    fileprivate func administrator() async throws -> CredentialHolder {
        guard let token = request.bearerToken else {
            throw MatrixError(.missingToken, "Missing access token")
        }
        let translation = try gateway.importedTokens.lookUp(token)?.token
        guard let mac = try? gateway.mac(of: translation ?? token) else {
            return try await holderOfCLILogin()
        }
        let guess = Gateway.Cost(.unknownToken, base.network)
        try gateway.take([guess])
        let session = try await gateway.confirmedSession(mac)
        gateway.refund([guess])
        try admit(gateway.role(of: session.userID))
        throw MatrixError.forbidden(
            "This endpoint needs the token of `warbler login`. Roles do not apply in Matrix clients."
        )
    }

    /// Authorizes an action on the account in the path, and audits a denial. The permission is
    /// checked before the account is looked up, so that a denial does not reveal whether it exists.
    ///
    /// - Parameter allowsRoles: Whether the account may be another user with an administrative role.
    private func target(
        of actor: RoleHolder,
        _ action: AccessAction,
        _ name: String,
        _ allowsRoles: Bool
    ) async throws -> (AccountView, AuditEvent) {
        let roles = RoleAdministration(accounts, by: actor.userID)
        let user = UserID(path("userId"))
        let event = AuditEvent(
            name,
            actor: actor.userID,
            role: actor.role.name,
            address: request.remoteAddress.description,
            subject: user
        )
        do {
            try await roles.require(action)
            guard let user, user.serverName == settings.serverName else {
                throw MatrixError.invalidParam("The user ID does not belong to this server.")
            }
            let account = try await base.with(.confirmedIfReachable).account(user)
            let subject = try await RoleDirectory(gateway).holder(user)
            let isOwnRead = user == actor.userID && action == .readUsers
            guard allowsRoles || isOwnRead || !subject.role.isPrivileged else {
                throw PermissionDenied(
                    reason: "This account has an administrative role. Use the `warbler` command."
                )
            }
            try await roles.require(action, on: subject)
            return (account, event)
        } catch let denial as PermissionDenied {
            try? await gateway.record(event.with(.refused))
            throw MatrixError.forbidden(denial.reason)
        }
    }
}
