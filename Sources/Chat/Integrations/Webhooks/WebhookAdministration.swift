import AuditLog
import Commands
import Egress
package import GatewayCore
import Homeserver
package import MatrixModel
package import Primitives
import Queries

/// The creation of webhooks and the rotation of their secrets. The caller checks the permission.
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
        package let secret: Secret
        /// The rooms that the bot could not join.
        package var needsInvitationTo: [RoomID] = []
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
        guard roomReferences.count == 1 else {
            throw MatrixError.invalidParam(
                "An incoming webhook posts to one room. Pass --room once."
            )
        }
        let rooms = try await resolve(roomReferences)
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
        guard let url = NetworkURL(address) else {
            throw MatrixError.invalidParam(
                "The URL is invalid. Use the form https://HOST[:PORT]/PATH, without a user name."
            )
        }
        guard gateway.settings.outbound.allows(url.host) else {
            throw MatrixError.invalidParam(
                "The host \(url.host) is not allowed. Add it to `outbound.allowed_hosts` on all nodes."
            )
        }
        let rooms = try await resolve(roomReferences)
        let secrets = SigningSecrets(key: gateway.node.random(Self.keyBytes))
        let settings = OutgoingWebhookSettings(url: url, rooms: rooms, secrets: secrets)
        // The audit log omits the URL's path, which may be a secret.
        var event = AuditScope.event
        event?.details.append(AuditDetail("receiver", url.origin))
        let webhook = try await AuditScope.recording(event) {
            try await add(.outgoingWebhook, name, owner, mac: [], settings.json)
        }
        return await join(
            rooms,
            as: webhook,
            returning: .signing(secrets.secret, previousUntil: nil)
        )
    }

    /// Replaces the secret of a webhook.
    package func rotate(_ name: String) async throws -> Outcome {
        let webhook = try await IntegrationStore(gateway).latestIntegration(named: name)
        let account = webhook.row.account
        if webhook.row.kind == .incomingWebhook {
            let (path, mac) = IncomingWebhooks.newSecret(gateway)
            try await IntegrationStore(gateway).updateIntegration(webhook.id) { row, _ in
                row.tokenMAC = mac
            }
            return Outcome(account: account, secret: .path(path))
        }
        guard webhook.row.kind == .outgoingWebhook else {
            throw MatrixError.invalidParam("The integration \(name) is not a webhook.")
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
        returning secret: Secret
    ) async -> Outcome {
        var outcome = Outcome(account: webhook.row.account, secret: secret)
        for room in rooms {
            // The webhook exists now, so an error must not prevent the return of its secret.
            let isJoined = try? await Bots(gateway).join(room, as: webhook)
            if isJoined != true { outcome.needsInvitationTo.append(room) }
        }
        return outcome
    }

    /// Returns the distinct IDs of rooms, which must exist and be unencrypted.
    private func resolve(_ names: [String]) async throws -> [RoomID] {
        let view = try await gateway.reading.latestOfAll()
        try IntegrationStore(gateway).requireIntegrations()
        guard (1...Self.roomsMax).contains(names.count) else {
            throw MatrixError.invalidParam("A webhook needs 1 to \(Self.roomsMax) rooms.")
        }
        var rooms: [RoomID] = []
        for name in names {
            guard let id = try view.roomID(named: name), let room = try view.room(id) else {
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
