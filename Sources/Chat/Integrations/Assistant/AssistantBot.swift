import Egress
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

/// One assistant while it handles a transaction.
struct AssistantBot: Sendable {
    let gateway: Gateway
    let client: EgressClient
    let integration: Integration
    let settings: AssistantSettings
    /// Whether questions are declined, because too many are waiting.
    let isOverloaded: Bool

    var userID: UserID { integration.row.account }

    /// Reacts to an event, and returns whether the model has answered a question.
    ///
    /// - Throws: A `DeliveryFailure` after a failure of the model. After any other error, the event
    ///   must be delivered again.
    func handle(_ event: DeliveredEvent) async throws -> Bool {
        guard let trigger = Trigger(event, for: userID, gateway) else { return false }
        try await requireActive()
        do {
            switch trigger {
            case .invitation(let isDirect):
                guard try await Bots(gateway).join(event.roomID, as: integration) else {
                    return false
                }
                if isDirect {
                    try await moveToPrivateRoom(after: event)
                } else {
                    try await explainEncryption(in: event.roomID)
                }
            case .encryption: try await explainEncryption(in: event.roomID)
            case .redaction(let target): try await redactAnswers(quoting: target, in: event.roomID)
            case .question(let question):
                // The result of a reply's command expires, so an older question might get a second
                // reply.
                let age = gateway.time.milliseconds(since: event.timestamp)
                if age < Command.clientLifetime { return try await reply(to: question) }
            }
        } catch let error as MatrixError where error.status < 500 && error != .integrationInactive {
            // The room refused the bot, which may have been removed or muted. A repetition would
            // fail too.
        }
        return false
    }

    /// Throws if the assistant was stopped, or an administrator has restricted its account.
    func requireActive() async throws {
        guard let account = try await gateway.account(userID), account.locks == .integration,
            !account.isSuspended, !account.isDeactivated,
            try await IntegrationStore(gateway).confirmedIntegration(integration.id)?.isActive
                == true
        else { throw MatrixError.integrationInactive }
        try Task.checkCancellation()
    }

    /// Returns a user's account, or nil if the user is a bot or is locked, suspended or deactivated.
    func servedAccount(_ user: UserID) async throws -> AccountView? {
        guard let account = try await gateway.account(user), !account.isDeactivated,
            account.locks.isEmpty, !account.isSuspended, !account.isServerNoticesUser,
            gateway.role(of: user) != .bot
        else { return nil }
        return account
    }

    /// Returns a command ID that is the same at every delivery of an event.
    func commandID(_ purpose: String, _ subject: some ByteStringRepresentable) -> CommandID {
        CommandID(of: Array("assistant \(integration.id) \(purpose) \(subject)".utf8))
    }

    /// Returns the content of a notice that mentions no user and is marked as machine-generated.
    static func notice(_ body: String, html: String? = nil) -> JSONValue {
        var content: JSONValue = [
            "msgtype": "m.notice", "body": .string(body), "m.mentions": [:],
            "io.warbler.ai_generated": true,
        ]
        if let html {
            content["format"] = "org.matrix.custom.html"
            content["formatted_body"] = .string(html)
        }
        return content
    }

    /// Sends a fixed text, which is safe to send without encryption in an encrypted room.
    func announce(_ text: String, in roomID: RoomID, id: CommandID) async throws {
        let content = Self.notice(text)
        try await Bots(gateway).send(
            content,
            to: roomID,
            as: integration,
            id: id,
            inEncryptedRoom: true
        )
    }

    private func explainEncryption(in roomID: RoomID) async throws {
        let room = try await gateway.reading.latest([roomID]).room(roomID)
        guard try room?.isEncrypted() == true else { return }
        try await announce(
            "I cannot read this room because it is end-to-end encrypted. Start a direct chat with "
                + "me to get a private room that I can read.",
            in: roomID,
            id: commandID("encryption", roomID)
        )
    }
}
