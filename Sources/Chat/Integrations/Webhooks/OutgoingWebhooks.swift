package import Egress
package import GatewayCore
import Homeserver
import MatrixModel
import Platform
import Primitives
package import Queries

/// The subscriber that posts room events to the receivers of outgoing webhooks, one per request.
///
/// - SeeAlso: <https://www.standardwebhooks.com>
package struct OutgoingWebhooks: Subscriber {
    package let order = DeliveryOrder.sequential(eventsPerTransaction: 1)
    package let pausesAfterMilliseconds: UInt64? = millisecondsPerDay

    private static let timeoutMilliseconds = 15_000
    private static let encryptionNotice: JSONValue = [
        "msgtype": "m.notice", "m.mentions": [:],
        "body":
            "This room is end-to-end encrypted. This webhook cannot read encrypted messages and does not forward them.",
    ]

    private let gateway: Gateway
    private let client: EgressClient

    package init(_ gateway: Gateway, _ client: EgressClient) {
        self.gateway = gateway
        self.client = client
    }

    package func wants(_ event: DeliveredEvent, for webhook: Integration) -> Bool {
        let bot = webhook.row.account
        guard let stateKey = event.stateKey else {
            return event.type != "m.room.encrypted" && event.sender != bot
        }
        return event.type == "m.room.encryption"
            || event.type == "m.room.member" && stateKey == ByteString(bot)
                && event.content["membership"]?.string == "invite"
    }

    package func deliver(_ transaction: Transaction, for webhook: Integration) async throws -> Bool
    {
        // The rooms are checked for each attempt, because they can change while an event is pending.
        let settings = try OutgoingWebhookSettings(webhook.settings)
        let events = try transaction.events.filter { try follows($0.roomID, from: settings.rooms) }
        for event in events {
            guard event.stateKey != nil else {
                try await post(event, in: transaction, settings)
                continue
            }
            // State events are only for the bot, and are never forwarded.
            if try await Bots(gateway).join(event.roomID, as: webhook) {
                try await warnIfEncrypted(event.roomID, as: webhook)
            }
        }
        return events.contains { $0.stateKey == nil }
    }

    /// Returns whether a room is one of `rooms` or has replaced one. This node has read an event of
    /// the room, so it has also applied the upgrade.
    private func follows(_ room: RoomID, from rooms: [RoomID]) throws -> Bool {
        if rooms.contains(room) { return true }
        let view = gateway.reading.localView()
        return try rooms.contains { try view.upgradeChain(from: $0).contains(room) }
    }

    private func post(
        _ event: DeliveredEvent,
        in transaction: Transaction,
        _ settings: OutgoingWebhookSettings
    ) async throws {
        var writer = JSONWriter()
        writer.object {
            $0.member("type", event.type)
            $0.member("timestamp", utc(event.timestamp))
            $0.member("data", raw: event.json)
        }
        let body = writer.finish()
        var request = EgressRequest(.post(body, type: "application/json"), settings.url)
        request.headers = settings.secrets.headers(
            id: event.eventID.raw,
            body: body,
            at: gateway.time
        )
        request.headers.append(("warbler-transaction-id", transaction.id))
        (request.allowsPrivateAddress, request.isHostConfigured) = (true, true)
        (request.reusesConnection, request.truncatesBody) = (true, true)
        request.timeoutMilliseconds = Self.timeoutMilliseconds
        let response: EgressResponse
        do throws(EgressFailure) {
            response = try await client.call(request)
        } catch {
            throw DeliveryFailure(.unavailable, reason: error.description)
        }
        guard (200..<300).contains(response.status) else {
            throw DeliveryFailure(
                status: response.status,
                retryAfter: response.header("retry-after")
            )
        }
    }

    /// Posts a notice in an encrypted room, at most once a day.
    private func warnIfEncrypted(_ room: RoomID, as webhook: Integration) async throws {
        let view = try await gateway.reading.latest([room])
        guard try view.room(room)?.isEncrypted() == true else { return }
        do {
            try await Bots(gateway).send(
                Self.encryptionNotice,
                to: room,
                as: webhook,
                id: CommandID(of: Array("encryption notice \(webhook.id) \(room)".utf8)),
                inEncryptedRoom: true
            )
        } catch let error as MatrixError where error.status == 403 {
            // A room in which the bot may not post must not block the webhook's other rooms.
        }
    }
}
