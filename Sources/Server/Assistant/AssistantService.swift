package import Accounts
package import Egress
package import GatewayCore
import Homeserver
package import Integrations
import MatrixModel
import Primitives
package import Queries

/// The subscriber of the delivery loop that lets assistants join rooms and answer questions.
///
/// The loop repeats a transaction after a failure or a leader change. Every write is therefore
/// idempotent: the model may be asked twice, but the user is charged and answered once.
package struct AssistantService: Subscriber {
    private let gateway: Gateway
    private let client: EgressClient

    package init(_ accounts: AccountService, _ client: EgressClient) {
        gateway = accounts.gateway
        self.client = client
    }

    /// The events of a transaction are handled concurrently, so this also limits the model calls.
    package var eventsPerTransaction: Int { 16 }
    package var pausesAfterMilliseconds: UInt64? { nil }

    package func wants(_ event: DeliveredEvent, for integration: Integration) -> Bool {
        Trigger(event, for: integration.row.account, gateway) != nil
    }

    package func deliver(_ transaction: Transaction, for integration: Integration) async throws {
        let bot = AssistantBot(
            gateway: gateway,
            client: client,
            integration: integration,
            settings: try AssistantSettings(integration.settings)
        )
        // This group does not cancel its other tasks after an error, so no model call is wasted.
        try await withThrowingTaskGroup(of: Void.self) { group in
            for event in transaction.events { group.addTask { try await bot.handle(event) } }
            try await group.waitForAll()
        }
    }
}

/// The reason why an assistant reacts to an event.
enum Trigger {
    case invitation(isDirect: Bool)
    case encryption
    case question(Question)

    init?(_ event: DeliveredEvent, for bot: UserID, _ gateway: Gateway) {
        if event.type == "m.room.member", event.stateKey == ByteString(bot),
            event.content["membership"] == "invite"
        {
            self = .invitation(isDirect: event.content["is_direct"] == true)
        } else if event.type == "m.room.encryption", event.stateKey == "" {
            self = .encryption
        } else if event.sender != bot, let question = Question(event, for: bot, gateway) {
            self = .question(question)
        } else {
            return nil
        }
    }
}
