import Commands
import Encryption
package import Homeserver
package import MatrixModel
package import Primitives
import Queries

/// A service that reads and changes the integrations, which the control partition stores.
package struct IntegrationStore: Sendable {
    private let commands: CommandClient
    private let integrations: IntegrationRegistry
    private let lag: @Sendable (PartitionID) -> UInt64

    package init(_ gateway: Gateway) {
        commands = gateway.commands
        integrations = gateway.integrations
        lag = gateway.node.lag
    }

    /// The staleness up to which the local replica may admit an integration. It bounds the time
    /// until a pause, a stop or a removal takes effect on every node.
    private static let integrationLagMillisecondsMax: UInt64 = 500

    /// Returns an integration as it was at most 500 ms ago, or nil if it does not exist.
    ///
    /// - Throws: An error with status 503 if this node cannot reach the control partition's leader.
    package func confirmedIntegration(_ id: IntegrationID) async throws -> Integration? {
        do {
            // A refusal always needs a read barrier, because another node may have just added or
            // resumed the integration.
            if lag(.control) <= Self.integrationLagMillisecondsMax,
                let local = try integrations.integration(
                    id,
                    in: commands.reading.localIntegrations()
                ),
                local.isActive
            {
                return local
            }
            return try await integrations.integration(id, in: commands.reading.latestIntegrations())
        } catch {
            throw commands.matrixError(of: error, "integrations")
        }
    }

    /// Returns all integrations, sorted by name, including changes made through other nodes.
    package func latestIntegrations() async throws -> [Integration] {
        try await integrations.integrations(in: commands.reading.latestIntegrations())
    }

    /// Returns the integration with this name, or throws a 404 error.
    package func latestIntegration(named name: String) async throws -> Integration {
        let all = try await latestIntegrations()
        guard let found = all.first(where: { $0.row.name.sameBytes(as: name) }) else {
            throw MatrixError.noSuchIntegration
        }
        return found
    }

    /// Changes the row and the settings of an integration. `edit` runs again after a conflict with
    /// another change.
    package func updateIntegration(
        _ id: IntegrationID,
        _ edit: (inout IntegrationRow, inout JSONValue) throws -> Void
    ) async throws {
        try await commands.retryingOnConflict {
            let view = try await commands.reading.latestIntegrations()
            guard let stored = try integrations.integration(id, in: view) else {
                throw MatrixError.noSuchIntegration
            }
            var (row, settings) = (stored.row, stored.settings)
            try edit(&row, &settings)
            row.revision = stored.row.revision + 1
            row.encryptedSettings = try integrations.encrypt(settings, of: id)
            let change = SetIntegration(IntegrationSet(row))
            _ = try await commands.perform(.setIntegration(change), in: .control)
        }
    }

    /// Stops or resumes all AI agents.
    package func setAgentsStopped(_ isStopped: Bool) async throws {
        _ = try await commands.perform(.setAgentsStopped(SetAgentsStopped(isStopped)), in: .control)
    }

}

extension Gateway {
    /// Returns the integration that has a token, or nil. The result may be out of date, so the
    /// caller must confirm it.
    ///
    /// - Parameter network: The network that is charged for an unknown token. A known token is not
    ///   a guess, so guesses from the same network do not block it.
    package func integration(
        _ kind: IntegrationKind,
        withTokenMAC mac: [UInt8],
        from network: ByteString
    ) async throws -> Integration? {
        func matches(_ candidate: Integration) -> Bool {
            candidate.row.kind == kind && Cipher.constantTimeEquals(candidate.row.tokenMAC, mac)
        }
        if let known = integrations.all.first(where: matches) { return known }
        try limit(.unknownToken, network)
        // Another node may have just created the token.
        return try await IntegrationStore(self).latestIntegrations().first(where: matches)
    }
}
