import Commands
import Credentials
import Encryption
package import GatewayCore
package import Homeserver
package import MatrixModel
import Primitives
import Projections
package import Queries

/// A service that stores the grants of AI agents, and issues and checks their tokens.
package struct AgentGrantStore: Sendable {
    private let commands: CommandClient
    private let rotatingKey: RotatingKey
    private let random: @Sendable (Int) -> [UInt8]
    private let integrations: IntegrationStore
    private let confirmations: ProviderConfirmations
    private let isMCPEnabled: Bool

    package init(_ gateway: Gateway) {
        commands = gateway.commands
        rotatingKey = gateway.node.rotatingKey
        random = gateway.node.random
        integrations = IntegrationStore(gateway)
        confirmations = ProviderConfirmations(gateway)
        isMCPEnabled = gateway.settings.mcp != nil
    }

    private static let agentTokenPrefix = "wag_"

    private var agentTokens: EncryptedTokenCodec {
        EncryptedTokenCodec(
            key: rotatingKey,
            for: .agentToken,
            number: commands.reading.settings.timelineNumber
        )
    }

    /// Returns a token for a grant. Only the MCP endpoint accepts such a token.
    package func agentToken(for grant: AgentGrant) async throws -> String {
        var writer = ByteWriter(reserving: 96)
        writer.string(grant.userID)
        writer.string(grant.id)
        let nonce = random(Cipher.nonceCount)
        let token =
            Self.agentTokenPrefix
            + agentTokens.seal(writer.bytes, until: grant.expiresAt, nonce: nonce)
        let hash = CredentialHash(.agentToken, of: grant.userID, token.utf8)
        try await IssuedCredentials(commands).recordIssue(of: hash, until: grant.expiresAt)
        return token
    }

    /// Verifies an agent's token without checking whether its grant has been revoked.
    package func parseAgentToken(
        _ token: String
    ) async throws -> (id: AgentGrantID, userID: UserID)? {
        let prefix = Self.agentTokenPrefix
        guard token.hasPrefix(prefix),
            let payload = agentTokens.open(
                token.utf8.dropFirst(prefix.utf8.count),
                now: commands.time
            )
        else { return nil }
        var reader = ByteReader(payload.content)
        guard let userID: UserID = try? reader.string(),
            let id: AgentGrantID = try? reader.string(),
            try await IssuedCredentials(commands).hasIssued(
                CredentialHash(.agentToken, of: userID, token.utf8)
            )
        else { return nil }
        return (id, userID)
    }

    /// Authenticates an agent. Both reads use a read barrier, so a revocation or a stop takes
    /// effect at once, and a node without a quorum refuses the request.
    ///
    /// - Throws: Status 401 if the token has no valid grant, or 403 if all agents are stopped.
    package func agentGrant(_ token: String) async throws -> AgentGrant {
        guard let (id, userID) = try await parseAgentToken(token),
            let grant = try await agentGrant(id, of: userID)
        else { throw MatrixError.unknownToken() }
        guard try await !commands.reading.latestIntegrations().areAgentsStopped() else {
            throw MatrixError.forbidden("An administrator has stopped all agents.")
        }
        return grant
    }

    /// Returns a grant, or nil if the grant has ended or MCP is turned off. Throws while it is paused.
    package func agentGrant(_ id: AgentGrantID, of userID: UserID) async throws -> AgentGrant? {
        guard isMCPEnabled, let account = try await commands.account(userID) else { return nil }
        guard let grant = try agentGrants(of: account).first(where: { $0.id == id }) else {
            return nil
        }
        guard confirmations.pauseStart(of: userID, under: account.providerTerms) > commands.time
        else {
            throw SessionPause.unconfirmed.error
        }
        return grant
    }

    /// Returns the grants of an account that have not ended, oldest first.
    package func agentGrants(of account: AccountView) throws -> [AgentGrant] {
        try account.agentGrants(
            at: commands.time,
            timeline: commands.reading.settings.timelineNumber
        ).map {
            try AgentGrant($0.grant, of: account.userID, content: $0.content)
        }
    }

    /// Returns the grants of all users that have not ended, sorted by user.
    package func allAgentGrants() async throws -> [AgentGrant] {
        try await commands.reading.latestOfAccounts().accountsWithAgentGrants()
            .flatMap { try agentGrants(of: $0) }
    }

    /// Stores a grant, unless the account's password version has changed or the account is locked.
    package func addAgentGrant(_ grant: AgentGrant, passwordVersion: UInt64) async throws {
        let validity = AgentGrantsRow.Validity(
            expiresAt: grant.expiresAt,
            passwordVersion: passwordVersion,
            timelineNumber: commands.reading.settings.timelineNumber
        )
        let command = AddAgentGrant(
            userID: grant.userID,
            id: grant.id,
            validity: validity,
            content: grant.content
        )
        _ = try await commands.perform(
            .addAgentGrant(command),
            in: commands.node.partition(of: grant.userID)
        )
    }

    /// Ends a grant. Throws an error with status 404 if the grant does not exist.
    package func revokeAgentGrant(_ id: AgentGrantID, of userID: UserID) async throws {
        let command = RevokeAgentGrant(userID: userID, id: id)
        _ = try await commands.perform(
            .revokeAgentGrant(command),
            in: commands.node.partition(of: userID)
        )
    }
}
