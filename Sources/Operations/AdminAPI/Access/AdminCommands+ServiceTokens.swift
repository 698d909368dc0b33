import Accounts
import AdminProtocol
import Homeserver
import MatrixModel
import Primitives

extension CommandRule {
    /// Whether a service token may run the command, if its role has the permission.
    var admitsServiceTokens: Bool {
        let catalogue = CommandCatalogue.shared
        return ![catalogue.approvalApprove.rule.name, catalogue.tokenCreate.rule.name].contains(
            name
        )
    }
}

/// The commands for service tokens, which delegate to `RoleAdministration`.
extension AdminCommands {
    func createToken(
        _ request: ServiceTokenRequest,
        by caller: AdminCaller
    ) throws -> ServiceTokenResponse {
        let isForSCIM = request.role == ServiceTokenRow.scimRoleName
        guard let role = isForSCIM ? Role.bot : Role(name: request.role),
            role.isPrivileged || isForSCIM
        else {
            let names = Role.allCases.filter(\.isPrivileged).map(\.name).joined(separator: ", ")
            throw AdminFailure.badArgument(
                "Invalid role for a service token. Use one of: \(names), scim."
            )
        }
        guard let lifetime = try Lifetime.parse(request.lifetime ?? "30d"),
            lifetime <= 365 * millisecondsPerDay
        else {
            throw AdminFailure.badArgument(
                "The lifetime of a service token can be at most one year (1y)."
            )
        }
        let creator: UserID
        switch (caller.remoteUser, request.user) {
        case (let user?, nil): creator = user
        case (nil, let name?):
            creator = try waiting { [accountService] in
                try AccountAdministration(accountService).userID(name)
            }
        case (nil, nil):
            throw AdminFailure.badArgument(
                "A service token acts as a user. On the local admin socket, name that user with "
                    + "--user."
            )
        case (_?, _?):
            throw AdminFailure.denied(
                "Only the local admin socket can name the user of a token. Omit --user."
            )
        }
        let roles = roles(caller)
        let (secret, row) = try waiting {
            try await roles.createToken(
                named: request.name,
                role: role,
                for: creator,
                lifetime: lifetime
            )
        }
        return ServiceTokenResponse(
            id: row.id,
            expiresAt: Int64(row.expiresAt.milliseconds),
            token: secret
        )
    }

    func listTokens(by caller: AdminCaller) throws -> ServiceTokenListResponse {
        let roles = roles(caller)
        return try waiting { [gateway] in
            var tokens: [ServiceTokenSummary] = []
            for row in try await roles.tokens() {
                tokens.append(
                    ServiceTokenSummary(
                        id: row.id,
                        name: row.name,
                        role: row.roleName,
                        createdBy: row.creator.raw,
                        createdAt: Int64(row.createdAt.milliseconds),
                        expiresAt: Int64(row.expiresAt.milliseconds),
                        state: try await ServiceTokenVerifier(gateway).state(of: row)
                    )
                )
            }
            return ServiceTokenListResponse(tokens: tokens)
        }
    }

    func revokeToken(
        _ request: IDRequest,
        by caller: AdminCaller
    ) throws -> IDResponse {
        let roles = roles(caller)
        try waiting { try await roles.revokeToken(request.id) }
        return IDResponse(id: request.id, state: "revoked")
    }
}
