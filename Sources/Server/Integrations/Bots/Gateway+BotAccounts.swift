package import GatewayCore
package import Homeserver
import Keyspace
package import MatrixModel
package import Primitives
import Queries

/// Adds and removes integrations together with their bot accounts.
extension Gateway {
    package func newIntegrationID() -> IntegrationID {
        IntegrationID(random: node.random(IntegrationID.randomCount))
    }

    /// Adds an integration and creates its bot account, whose localpart is `name`.
    ///
    /// An existing account is never used, because the integration would gain access to its rooms.
    @discardableResult
    package func addIntegration(
        _ kind: IntegrationKind,
        id: IntegrationID,
        name: String,
        displayName: String?,
        owner: ByteString,
        tokenMAC: [UInt8],
        settings integrationSettings: JSONValue
    ) async throws -> Integration {
        // All checks precede the creation of the account, because a user ID cannot be used again.
        let view = try await reading.latestIntegrations()
        try requireIntegrations()
        if let error = SetIntegration.rejection(ofAdding: name, to: try view.rows()) { throw error }
        guard let bot = UserID(new: name, on: ServerName(trusted: settings.serverName)) else {
            throw MatrixError.invalidParam("\(name) is not a valid user name. Choose another name.")
        }
        guard displayName?.utf8.count ?? 0 <= settings.limits.displayNameBytes else {
            throw MatrixError.invalidParam(
                "A display name must not be longer than \(settings.limits.displayNameBytes) bytes."
            )
        }
        let row = IntegrationRow(
            id: id,
            kind: kind,
            name: name,
            owner: owner,
            account: bot,
            createdAt: time,
            tokenMAC: tokenMAC,
            encryptedSettings: try integrations.encrypt(integrationSettings, of: id),
            start: view.logEnds
        )
        do {
            let creation = CreateBotAccount(userID: bot, displayName: displayName)
            try await performAsSeparateAction(.createBotAccount(creation), for: bot)
        } catch let error as MatrixError where error.code == .userInUse {
            throw MatrixError(
                .userInUse,
                "The account \(bot) exists or has existed, and an integration needs a new account. "
                    + "Choose another name."
            )
        }
        _ = try await perform(.setIntegration(SetIntegration(IntegrationSet(row))), in: .control)
        let isStopped = try kind.isAgent && view.areAgentsStopped()
        return Integration(row: row, settings: integrationSettings, isActive: !isStopped)
    }

    /// Removes an integration and deactivates its bot account. The deactivation makes the bot leave
    /// all rooms, and deletes the delivery cursor.
    package func removeIntegration(_ id: IntegrationID) async throws {
        guard let bot = try await confirmedIntegration(id)?.row.account else {
            throw MatrixError.noSuchIntegration
        }
        // The row is deleted after the account, so that an interrupted removal can be repeated.
        let deactivation = DeactivateAccount(userID: bot, erase: false)
        try await performAsSeparateAction(.deactivateAccount(deactivation), for: bot)
        let removal = SetIntegration(IntegrationSet(removing: id))
        _ = try await perform(.setIntegration(removal), in: .control)
    }

    /// Performs a command for a bot account under the command's own audit entry.
    private func performAsSeparateAction(_ action: Command.Action, for bot: UserID) async throws {
        _ = try await AuditScope.recording(nil) {
            try await self.perform(action, in: self.node.map.partition(of: bot))
        }
    }
}
