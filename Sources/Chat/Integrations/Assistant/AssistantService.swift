package import Accounts
package import Egress
package import GatewayCore
import Homeserver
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

    package var order: DeliveryOrder { .concurrent }
    package var pausesAfterMilliseconds: UInt64? { nil }

    package func wants(_ event: DeliveredEvent, for integration: Integration) -> Bool {
        Trigger(event, for: integration.row.account, gateway) != nil
    }

    package func deliver(
        _ transaction: Transaction,
        for integration: Integration
    ) async throws -> Bool {
        let bot = AssistantBot(
            gateway: gateway,
            client: client,
            integration: integration,
            settings: try AssistantSettings(integration.settings),
            isOverloaded: transaction.isOverflow
        )
        var hasAnswered = false
        for event in transaction.events where try await bot.handle(event) { hasAnswered = true }
        return hasAnswered
    }
}

/// The reason why an assistant reacts to an event.
enum Trigger {
    case invitation(isDirect: Bool)
    case encryption
    case redaction(of: EventID)
    case question(Question)

    init?(_ event: DeliveredEvent, for bot: UserID, _ gateway: Gateway) {
        if event.type == "m.room.member", event.stateKey == ByteString(bot),
            event.content["membership"] == "invite"
        {
            self = .invitation(isDirect: event.content["is_direct"] == true)
        } else if event.type == "m.room.encryption", event.stateKey == "" {
            self = .encryption
        } else if let target = event.redacts {
            self = .redaction(of: target)
        } else if event.sender != bot, let question = Question(event, for: bot, gateway) {
            self = .question(question)
        } else {
            return nil
        }
    }
}
