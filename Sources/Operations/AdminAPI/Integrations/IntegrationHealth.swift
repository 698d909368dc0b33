import AdminProtocol
import GatewayCore
import Homeserver
import Integrations
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Queries

extension Integration {
    var state: IntegrationState { row.isPaused ? .paused : isActive ? .active : .stopped }

    /// Returns the rights of the integration, and its current rooms if it is a webhook.
    fileprivate func scope(in view: ReadView) throws -> (rights: [String], rooms: [RoomID]) {
        switch row.kind {
        case .incomingWebhook:
            var webhook = try IncomingWebhookSettings(settings)
            webhook.room = try view.latestUpgrade(of: webhook.room, for: row.account)
            return (webhook.rights, [webhook.room])
        case .outgoingWebhook:
            var webhook = try OutgoingWebhookSettings(settings)
            webhook.rooms = try webhook.rooms.map {
                try view.latestUpgrade(of: $0, for: row.account)
            }
            return (webhook.rights, webhook.rooms)
        case .applicationService: return (appService?.rights ?? [], [])
        case .assistant: return (try AssistantSettings(settings).rights, [])
        }
    }
}

extension DeliveryStatus.FailedEvent {
    fileprivate var response: FailedEventResponse {
        FailedEventResponse(
            room: roomID.raw,
            event: eventID.raw,
            sender: sender.raw,
            failedAt: Int64(failure.since.milliseconds),
            failure: failure.reason
        )
    }
}

/// A service that describes integrations and the state of their deliveries.
struct IntegrationHealth: Sendable {
    private let reading: ReadService
    private let store: IntegrationStore

    init(_ gateway: Gateway) {
        reading = gateway.reading
        store = IntegrationStore(gateway)
    }

    /// Describes all integrations, in the order of their names.
    func describeIntegrations() async throws -> [IntegrationResponse] {
        let all = try await store.latestIntegrations()
        // Concurrent reads wait only once for a partition that is unavailable.
        return await withTaskGroup(of: IntegrationResponse.self) { group in
            for integration in all { group.addTask { await self.describe(integration) } }
            var responses: [IntegrationResponse] = []
            for await response in group { responses.append(response) }
            return responses.sorted { $0.name < $1.name }
        }
    }

    /// Describes an integration. If a read fails, the health is `unknown`, so that one integration
    /// cannot hide the others from a list.
    func describe(_ integration: Integration) async -> IntegrationResponse {
        let (row, scope) = (integration.row, try? integration.scope(in: reading.localView()))
        var response = IntegrationResponse(
            name: row.name,
            kind: row.kind.name,
            account: integration.sender.raw,
            owner: row.owner.raw,
            createdAt: Int64(row.createdAt.milliseconds),
            state: integration.state,
            rights: scope?.rights ?? []
        )
        do {
            if row.kind != .incomingWebhook {
                let status = try await reading.deliveryStatus(of: integration)
                response.backlog = Int64(status.backlog)
                response.failingSince = status.failingSince.map { Int64($0.milliseconds) }
                response.failure = status.failure
                response.missedAt = status.missedAt.map { Int64($0.milliseconds) }
                if !status.failingEvents.isEmpty {
                    response.failingEvents = status.failingEvents.map(\.response)
                }
                if status.setAsideCount > 0 {
                    response.setAside = Int64(status.setAsideCount)
                    response.setAsideEvents = status.setAsideEvents.map(\.response)
                }
            }
            for bot in integration.accounts {
                let problem = try await problem(ofBot: bot, in: scope?.rooms ?? [])
                response.failure = problem ?? response.failure
            }
            if scope == nil { response.failure = "The settings of the integration are invalid." }
            if response.failure != nil { response.health = .failing }
        } catch {
            response.health = .unknown
            response.failure =
                "The status cannot be read. Run `warbler cluster status` to check the partitions."
        }
        return response
    }

    /// Returns the reason why a bot cannot work although no delivery fails, or nil if it can.
    private func problem(ofBot userID: UserID, in rooms: [RoomID]) async throws -> String? {
        let view = try await reading.latest([ByteString(userID)] + rooms.map { ByteString($0) })
        guard let bot = try view.account(userID), !bot.isDeactivated, !bot.isSuspended,
            bot.locks.subtracting(.integration).isEmpty
        else { return "The bot account is locked, suspended or deactivated: \(userID)" }
        for roomID in rooms {
            let room = try view.room(roomID)
            if try room?.isEncrypted() == true {
                return "The room \(roomID) is end-to-end encrypted, so the webhook cannot use it."
            }
            if try room?.replacement() != nil {
                return
                    "The room \(roomID) was replaced. Run `warbler webhook update` with the new room."
            }
            let membership = try room?.membership(of: userID)
            guard membership == .join || membership == .invite else {
                return "The bot is not in the room \(roomID). Ask a member to invite \(userID)."
            }
        }
        return nil
    }
}
