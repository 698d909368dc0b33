import AuditLog
import Commands
package import GatewayCore
import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Queries
import RoomEvents

/// A service that joins rooms and sends messages as the bot of an integration. The rooms apply the
/// same authorization rules as for any other user.
package struct Bots: Sendable {
    private let commands: CommandClient
    private let store: IntegrationStore

    package init(_ gateway: Gateway) {
        commands = gateway.commands
        store = IntegrationStore(gateway)
    }

    /// Joins a room that is public or to which the bot is invited. The operation is idempotent.
    ///
    /// A bot that a member has removed needs an invitation even to a public room.
    ///
    /// - Parameter afterLeaving: Whether to return to a public room that the bot has left by itself.
    /// - Returns: False if the room does not exist or does not admit the bot.
    @discardableResult
    package func join(
        _ roomID: RoomID,
        as integration: Integration,
        afterLeaving: Bool = false
    ) async throws -> Bool {
        let (bot, room) = try await bot(of: integration, in: roomID)
        guard let room else { return false }
        guard try room.membership(of: bot.userID) != .join else { return true }
        let last = try room.stateEventID("m.room.member", ByteString(bot.userID))
        let wasRemoved = try last.map { try !afterLeaving || room.sender(of: $0) != bot.userID }
        return try await set(
            .join,
            of: bot,
            in: roomID,
            from: wasRemoved == true ? [.invite, .join] : []
        )
    }

    /// Leaves a room, or rejects the invitation to it. The operation is idempotent.
    func leave(_ roomID: RoomID, as integration: Integration) async throws {
        let (bot, _) = try await bot(of: integration, in: roomID)
        _ = try await set(.leave, of: bot, in: roomID, from: [.invite, .join])
    }

    /// Changes the bot's own membership, and returns false if the room refuses the change.
    private func set(
        _ membership: Membership,
        of bot: AccountView,
        in roomID: RoomID,
        from required: [Membership]
    ) async throws -> Bool {
        let event = SendEvent(
            ownMembership: membership,
            of: try bot.member(),
            in: roomID,
            from: required
        )
        do {
            _ = try await AuditScope.recording(nil) {
                try await commands.perform(
                    .sendEvent(event),
                    in: commands.node.map.partition(of: roomID)
                )
            }
            return true
        } catch let error as MatrixError where error.code == .forbidden {
            return false
        }
    }

    /// Sends an `m.room.message` event, and counts it in the audit log. It applies no rate limit.
    ///
    /// - Parameter id: An idempotency key. For 24 hours, the same key returns the same event.
    /// - Parameter inEncryptedRoom: Whether to send the unencrypted message even if the room uses
    ///   end-to-end encryption.
    /// - Throws: `MatrixError.integrationInactive`, `noSuchIntegration`, `botNotInRoom` or
    ///   `roomIsEncrypted`, or an error with status 503 if this node is cut off.
    @discardableResult
    package func send(
        _ content: JSONValue,
        to roomID: RoomID,
        as integration: Integration,
        id: CommandID?,
        inEncryptedRoom: Bool = false
    ) async throws -> EventID {
        let draft = try Self.message(with: content)
        let (bot, room) = try await bot(of: integration, in: roomID)
        guard let room, try room.membership(of: bot.userID) == .join else {
            throw MatrixError.botNotInRoom
        }
        guard try inEncryptedRoom || !room.isEncrypted() else {
            throw MatrixError.roomIsEncrypted
        }
        // This check comes last, because the read barrier above can take seconds.
        guard let current = try await store.confirmedIntegration(integration.id) else {
            throw MatrixError.noSuchIntegration
        }
        guard current.isActive else { throw MatrixError.integrationInactive }
        let command = Command(
            id: id ?? commands.node.mintCommandID(),
            resultLifetime: id == nil ? Command.generatedIDLifetime : Command.clientLifetime,
            action: .sendEvent(
                SendEvent(roomID: roomID, sender: bot.userID, senderKeyID: bot.keyID, draft: draft)
            )
        )
        let result = try await commands.perform(
            command,
            in: commands.node.map.partition(of: roomID)
        )
        guard case .event(let eventID) = result else { throw MatrixError.internalError }
        let kind = AuditDetail("kind", integration.row.kind.name)
        commands.count(
            AuditEvent("integration.send", details: [kind]),
            of: bot.userID,
            network: nil
        )
        return eventID
    }

    private static func message(with content: JSONValue) throws(MatrixError) -> EventIntent {
        let view: JSONView
        do throws(JSONError) {
            view = try JSONDocument(parsing: content.serialized()).root
        } catch {
            throw MatrixError(error)
        }
        try EventContent.check(view, of: "m.room.message")
        return EventIntent(
            type: "m.room.message",
            content: try view.canonicalContent(),
            relation: Relation(of: view)
        )
    }

    /// Returns the current state of a bot account and a room. Throws if an administrator has
    /// deactivated, locked or suspended the account.
    private func bot(
        of integration: Integration,
        in roomID: RoomID
    ) async throws -> (AccountView, RoomView?) {
        let userID = integration.row.account
        let view: ReadView
        do {
            view = try await commands.reading.latest([ByteString(userID), ByteString(roomID)])
        } catch {
            throw commands.matrixError(of: error, "integrations")
        }
        return (try view.enabledBot(userID), try view.room(roomID))
    }
}

extension ReadView {
    /// Returns a bot account, unless an administrator has deactivated, locked or suspended it.
    func enabledBot(_ userID: UserID) throws -> AccountView {
        guard let bot = try account(userID), !bot.isDeactivated,
            bot.locks.isSubset(of: .integration),
            !bot.isSuspended
        else { throw MatrixError.integrationInactive }
        return bot
    }
}

extension MatrixError {
    package static let integrationInactive = MatrixError.forbidden(
        "An administrator has paused or stopped this integration, or has disabled its account."
    )

    package static let botNotInRoom = MatrixError.forbidden(
        "The bot of this integration is not a member of the room. Ask a member to invite the bot."
    )

    package static let roomIsEncrypted = MatrixError.forbidden(
        "Integrations do not work in end-to-end encrypted rooms. Use a room without encryption."
    )
}
