import AuditLog
import Commands
package import GatewayCore
import Homeserver
package import MatrixModel
package import Primitives
import Queries

/// A service that adds and changes webhooks. The caller checks the permission.
package struct WebhookAdministration: Sendable {
    /// A secret that is returned only once.
    package enum Secret: Sendable {
        /// The path of an incoming webhook's URL.
        case path(String)
        /// The signing secret of an outgoing webhook, and the time until which its predecessor
        /// also signs.
        case signing(String, previousUntil: WallTime?)
    }

    /// A webhook's bot account and new secret.
    package struct Outcome: Sendable {
        package let account: UserID
        package let secret: Secret?
        /// The rooms that the bot could not join.
        package var needsInvitationTo: [RoomID] = []
        /// The origin of the receiver after an update.
        package var receiver: String?
    }

    /// The new settings of a webhook. A setting that is nil stays unchanged.
    package struct Change: Sendable {
        let roomReferences: [String]?
        let address: String?
        let allowsRoomMention: Bool?

        package init(roomReferences: [String]?, address: String?, allowsRoomMention: Bool? = nil) {
            (self.roomReferences, self.address) = (roomReferences, address)
            self.allowsRoomMention = allowsRoomMention
        }
    }

    /// The result of a valid `Change`.
    private struct Plan {
        let oldRooms, rooms: [RoomID]
        let url: NetworkURL?
        let settings: JSONValue
    }

    private static let roomsMax = 100
    private static let keyBytes = 32

    private let gateway: Gateway

    package init(_ gateway: Gateway) { self.gateway = gateway }

    /// Adds a webhook that posts to one room.
    ///
    /// - Parameter roomReferences: Unparsed room IDs or aliases.
    package func addIncoming(
        named name: String,
        roomReferences: [String],
        allowsRoomMention: Bool,
        owner: ByteString
    ) async throws -> Outcome {
        let rooms = try await resolve(roomReferences, for: .incomingWebhook)
        let settings = IncomingWebhookSettings(room: rooms[0], allowsRoomMention: allowsRoomMention)
        let (path, mac) = IncomingWebhooks.newSecret(gateway)
        let webhook = try await add(.incomingWebhook, name, owner, mac: mac, settings.json)
        return await join(rooms, as: webhook, returning: .path(path))
    }

    /// Adds a webhook that sends the events of rooms to `address`.
    ///
    /// - Parameter roomReferences: Unparsed room IDs or aliases.
    package func addOutgoing(
        named name: String,
        roomReferences: [String],
        to address: String,
        owner: ByteString
    ) async throws -> Outcome {
        let url = try gateway.settings.receiver(address)
        let rooms = try await resolve(roomReferences, for: .outgoingWebhook)
        let secrets = SigningSecrets(key: gateway.node.random(Self.keyBytes))
        let settings = OutgoingWebhookSettings(url: url, rooms: rooms, secrets: secrets)
        let webhook = try await AuditScope.recording(auditEvent(receiver: url)) {
            try await add(.outgoingWebhook, name, owner, mac: [], settings.json)
        }
        return await join(
            rooms,
            as: webhook,
            returning: .signing(secrets.secret, previousUntil: nil)
        )
    }

    /// Validates a change, and returns the resulting rooms and the origin of the receiver.
    package func preview(
        _ change: Change,
        of name: String
    ) async throws -> (rooms: [RoomID], receiver: String?) {
        let plan = try await plan(change, of: webhook(named: name))
        return (plan.rooms, plan.url?.origin)
    }

    /// Changes a webhook and keeps its secret. The bot leaves the rooms that the change removes.
    package func update(_ name: String, _ change: Change) async throws -> Outcome {
        let webhook = try await webhook(named: name)
        let plan = try await plan(change, of: webhook)
        let view = try await gateway.reading.latest(plan.oldRooms + plan.rooms)
        let old = try plan.oldRooms.flatMap(view.upgradeChain)
        let new = try plan.rooms.flatMap(view.upgradeChain)
        try await AuditScope.recording(auditEvent(receiver: plan.url)) {
            try await IntegrationStore(gateway).updateIntegration(webhook.id) { _, json in
                guard json == webhook.settings else { throw MatrixError.changedMeanwhile }
                json = plan.settings
            }
        }
        for room in Set(old).subtracting(new) {
            // A bot that cannot leave, such as a suspended one, still no longer uses the room.
            try? await Bots(gateway).leave(room, as: webhook)
        }
        let added = plan.rooms.filter { !plan.oldRooms.contains($0) }
        var outcome = await join(added, as: webhook, returning: nil)
        outcome.receiver = plan.url?.origin
        return outcome
    }

    private func plan(_ change: Change, of webhook: Integration) async throws -> Plan {
        var rooms: [RoomID]?
        if let names = change.roomReferences {
            rooms = try await resolve(names, for: webhook.row.kind)
        }
        if webhook.row.kind == .incomingWebhook {
            guard change.address == nil else {
                throw MatrixError.invalidParam("An incoming webhook has no receiver. Omit --url.")
            }
            let old = try IncomingWebhookSettings(webhook.settings)
            let new = IncomingWebhookSettings(
                room: rooms?.first ?? old.room,
                allowsRoomMention: change.allowsRoomMention ?? old.allowsRoomMention
            )
            return Plan(oldRooms: [old.room], rooms: [new.room], url: nil, settings: new.json)
        }
        guard change.allowsRoomMention != true else {
            throw MatrixError.invalidParam(
                "An outgoing webhook posts no messages. Omit --allow-room-mention."
            )
        }
        let old = try OutgoingWebhookSettings(webhook.settings)
        let url = try change.address.map(gateway.settings.receiver) ?? old.url
        let new = OutgoingWebhookSettings(url: url, rooms: rooms ?? old.rooms, secrets: old.secrets)
        return Plan(oldRooms: old.rooms, rooms: new.rooms, url: url, settings: new.json)
    }

    /// Replaces the secret of a webhook.
    package func rotate(_ name: String) async throws -> Outcome {
        let webhook = try await webhook(named: name)
        let account = webhook.row.account
        if webhook.row.kind == .incomingWebhook {
            let (path, mac) = IncomingWebhooks.newSecret(gateway)
            try await IntegrationStore(gateway).updateIntegration(webhook.id) { row, _ in
                row.tokenMAC = mac
            }
            return Outcome(account: account, secret: .path(path))
        }
        let key = gateway.node.random(Self.keyBytes)
        var secrets = SigningSecrets(key: key)
        try await IntegrationStore(gateway).updateIntegration(webhook.id) { _, json in
            var settings = try OutgoingWebhookSettings(json)
            settings.secrets.rotate(to: key, at: gateway.time)
            (json, secrets) = (settings.json, settings.secrets)
        }
        let secret = Secret.signing(secrets.secret, previousUntil: secrets.previous?.until)
        return Outcome(account: account, secret: secret)
    }

    private func webhook(named name: String) async throws -> Integration {
        let webhook = try await IntegrationStore(gateway).latestIntegration(named: name)
        guard webhook.row.kind == .incomingWebhook || webhook.row.kind == .outgoingWebhook else {
            throw MatrixError.invalidParam("The integration \(name) is not a webhook.")
        }
        return webhook
    }

    /// Adds the receiver to the command's audit event, without the path, which may be a secret.
    private func auditEvent(receiver url: NetworkURL?) -> AuditEvent? {
        var event = AuditScope.event
        if let url { event?.details.append(AuditDetail("receiver", url.origin)) }
        return event
    }

    private func add(
        _ kind: IntegrationKind,
        _ name: String,
        _ owner: ByteString,
        mac: [UInt8],
        _ settings: JSONValue
    ) async throws -> Integration {
        try await BotAccounts(gateway).addIntegration(
            kind,
            id: BotAccounts(gateway).newIntegrationID(),
            name: name,
            displayName: "\(name) (\(kind == .incomingWebhook ? "incoming" : "outgoing") webhook)",
            owner: owner,
            tokenMAC: mac,
            settings: settings
        )
    }

    private func join(
        _ rooms: [RoomID],
        as webhook: Integration,
        returning secret: Secret?
    ) async -> Outcome {
        var outcome = Outcome(account: webhook.row.account, secret: secret)
        for room in rooms {
            // The webhook exists now, so an error must not prevent the return of its secret.
            let isJoined = try? await Bots(gateway).join(room, as: webhook, afterLeaving: true)
            if isJoined != true { outcome.needsInvitationTo.append(room) }
        }
        return outcome
    }

    /// Returns the distinct IDs of rooms, which must exist and be unencrypted.
    private func resolve(_ names: [String], for kind: IntegrationKind) async throws -> [RoomID] {
        guard kind != .incomingWebhook || names.count == 1 else {
            throw MatrixError.invalidParam(
                "An incoming webhook posts to one room. Pass --room once."
            )
        }
        let view = try await gateway.reading.latestOfAll()
        guard (1...Self.roomsMax).contains(names.count) else {
            throw MatrixError.invalidParam("A webhook needs 1 to \(Self.roomsMax) rooms.")
        }
        var rooms: [RoomID] = []
        for name in names {
            guard let id = try view.roomID(named: name),
                let room = try view.room(id)
            else {
                throw MatrixError.notFound(
                    "The room \(name.prefix(identifierBytesMax)) does not exist. "
                        + "Run `warbler room list` to find its ID."
                )
            }
            guard try !room.isEncrypted() else {
                throw MatrixError.invalidParam(
                    "The room \(name) is end-to-end encrypted, and webhooks do not work in such "
                        + "rooms. Use a room without encryption."
                )
            }
            if !rooms.contains(id) { rooms.append(id) }
        }
        return rooms
    }
}
