import AdminProtocol
import Configuration
import Integrations
import MatrixModel
import Primitives

/// The commands for webhooks, which delegate to `WebhookAdministration`.
extension AdminCommands {
    func addWebhook(
        _ request: WebhookAddRequest,
        by caller: AdminCaller
    ) throws -> WebhookResponse {
        let allowsRoomMention = request.allowRoomMention == true
        guard request.url == nil || !allowsRoomMention else {
            throw AdminFailure.badArgument(
                "An outgoing webhook posts no messages. Omit --allow-room-mention."
            )
        }
        let (webhooks, owner) = (WebhookAdministration(gateway), caller.integrationOwner)
        let outcome = try waiting {
            guard let url = request.url else {
                return try await webhooks.addIncoming(
                    named: request.name,
                    roomReferences: request.rooms,
                    allowsRoomMention: allowsRoomMention,
                    owner: owner
                )
            }
            return try await webhooks.addOutgoing(
                named: request.name,
                roomReferences: request.rooms,
                to: url,
                owner: owner
            )
        }
        return response(for: request.name, outcome)
    }

    func updateWebhook(_ request: WebhookUpdateRequest) throws -> WebhookResponse {
        guard request.rooms != nil || request.url != nil || request.allowRoomMention != nil else {
            throw AdminFailure.badArgument(
                "Nothing to change. Pass --room, --url or --allow-room-mention."
            )
        }
        let change = WebhookAdministration.Change(
            roomReferences: request.rooms,
            address: request.url,
            allowsRoomMention: request.allowRoomMention
        )
        let webhooks = WebhookAdministration(gateway)
        let outcome = try waiting { try await webhooks.update(request.name, change) }
        return response(for: request.name, outcome)
    }

    func rotateWebhook(_ request: NameRequest) throws -> WebhookResponse {
        let webhooks = WebhookAdministration(gateway)
        return response(for: request.name, try waiting { try await webhooks.rotate(request.name) })
    }

    private func response(
        for name: String,
        _ outcome: WebhookAdministration.Outcome
    ) -> WebhookResponse {
        var response = WebhookResponse(name: name, account: outcome.account.raw)
        response.receiver = outcome.receiver
        switch outcome.secret {
        case nil: break
        case .path(let path): response.url = (configuration.server.publicBaseURL ?? "") + path
        case .signing(let secret, let previousUntil):
            response.secret = secret
            response.previousSecretUntil = previousUntil.map { Int64($0.milliseconds) }
        }
        if !outcome.needsInvitationTo.isEmpty {
            response.needsInvitationTo = outcome.needsInvitationTo.map(\.raw)
        }
        return response
    }
}
