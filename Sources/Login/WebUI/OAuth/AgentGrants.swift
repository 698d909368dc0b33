import Accounts
import Agents
import AuditLog
import Commands
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives

/// Creates, redeems and revokes the grants of AI agents.
extension AccountCall {
    func add(
        _ grant: AgentGrant,
        by user: AuthenticatedUser,
        for redirect: RedirectAddress
    ) async throws {
        // Each change writes all of the user's grants to the log again.
        let stored =
            try await gateway.account(user.userID).map(AgentGrantStore(gateway).agentGrants) ?? []
        let bytes = (stored + [grant]).reduce(0) { $0 + 256 + 64 * $1.rooms.count }
        try gateway.limit(.bytesPerDay, ByteString(user.userID), cost: Double(bytes))
        let event = AuditEvent(
            "agent.grant",
            actor: grant.userID,
            address: request.remoteAddress.description,
            details: [
                AuditDetail("grant", grant.id.raw),
                AuditDetail("receiver", redirect.origin),
                AuditDetail("scopes", grant.scopes.names.joined(separator: " ")),
                AuditDetail("rooms", String(grant.rooms.count)),
                AuditDetail("expires_at", String(grant.expiresAt.milliseconds)),
            ]
        )
        try await AuditScope.recording(event) { [gateway] in
            try await AgentGrantStore(gateway).addAgentGrant(
                grant,
                passwordVersion: user.passwordVersion
            )
        }
    }

    /// Exchanges an authorization code for the token of the grant that has the code's ID.
    func agentToken(for code: AuthorizationCode, resource: String?) async throws -> HTTPResponse {
        guard resource == nil || settings.mcp?.isResource(resource) == true else {
            throw OAuthError(.invalidTarget, "The code was issued for another resource")
        }
        let id = AgentGrantID(random: code.id)
        guard let grant = try await AgentGrantStore(gateway).agentGrant(id, of: code.user.userID),
            try await spend(ExpiringName(code.id, until: code.expiresAt), confirmedBy: code.user)
        else {
            throw OAuthError(
                .invalidGrant,
                "The code has already been used, or its grant has ended"
            )
        }
        let token = try await AgentGrantStore(gateway).agentToken(for: grant)
        let seconds = (Int64(grant.expiresAt.milliseconds) - Int64(time.milliseconds)) / 1_000
        return HTTPResponse(oauth: [
            "access_token": .string(token), "token_type": "Bearer",
            "expires_in": .integer(seconds),
            "scope": .string(grant.scopes.names.joined(separator: " ")),
        ])
    }

    /// Ends a grant in the name of its user. Does nothing if the grant has already ended.
    func revokeGrant(_ id: AgentGrantID, of userID: UserID) async throws {
        guard let account = try await gateway.account(userID),
            try AgentGrantStore(gateway).agentGrants(of: account).contains(where: { $0.id == id })
        else { return }
        let event = AuditEvent(
            "agent.revoke",
            actor: userID,
            address: request.remoteAddress.description,
            details: [AuditDetail("grant", id.raw)]
        )
        do {
            try await AuditScope.recording(event) { [gateway] in
                try await AgentGrantStore(gateway).revokeAgentGrant(id, of: userID)
            }
        } catch let error as MatrixError where error.code == .notFound {
            // Another request has revoked the grant in the meantime.
        }
    }
}
