import AdminProtocol
import GatewayCore
import Homeserver
import Integrations
import MatrixModel

/// The commands that add and configure assistants.
extension AdminCommands {
    func addAssistant(
        _ request: AssistantRequest,
        by caller: AdminCaller
    ) throws -> AssistantResponse {
        guard let url = request.url, let model = request.model else {
            throw AdminFailure.badArgument(
                "An assistant needs a URL and a model. Pass --url and --model."
            )
        }
        let settings = AssistantSettings(url: url, model: model).changed(by: request)
        return try waiting { [gateway] in
            try gateway.settings.receiver(url)
            let integration = try await BotAccounts(gateway).addIntegration(
                .assistant,
                id: BotAccounts(gateway).newIntegrationID(),
                name: request.name,
                displayName: request.name,
                owner: caller.integrationOwner,
                tokenMAC: [],
                settings: try settings.json()
            )
            return try AssistantResponse(integration)
        }
    }

    func setAssistant(_ request: AssistantRequest) throws -> AssistantResponse {
        guard request.url == nil else {
            throw AdminFailure.badArgument(
                "The URL of an assistant cannot be changed. Add another assistant."
            )
        }
        return try waiting { [gateway] in
            let integration = try await IntegrationStore(gateway).latestIntegration(
                named: request.name
            )
            guard integration.row.kind == .assistant else {
                throw MatrixError.invalidParam(
                    "The integration \(request.name) is not an assistant."
                )
            }
            try await IntegrationStore(gateway).updateIntegration(integration.id) { _, settings in
                settings = try AssistantSettings(settings).changed(by: request).json()
            }
            return try AssistantResponse(
                await IntegrationStore(gateway).latestIntegration(named: request.name)
            )
        }
    }
}

extension AssistantSettings {
    fileprivate func changed(by request: AssistantRequest) -> AssistantSettings {
        var changed = self
        changed.model = request.model ?? model
        changed.key = request.key ?? key
        changed.instructions = request.instructions ?? instructions
        changed.dailyRequests = request.dailyRequests ?? dailyRequests
        changed.timeoutSeconds = request.timeoutSeconds ?? timeoutSeconds
        return changed
    }
}

extension AssistantResponse {
    fileprivate init(_ integration: Integration) throws {
        let settings = try AssistantSettings(integration.settings)
        self.init(
            name: integration.row.name,
            account: integration.row.account.raw,
            url: settings.url,
            model: settings.model,
            hasKey: !settings.key.isEmpty,
            hasInstructions: !settings.instructions.isEmpty,
            dailyRequests: settings.dailyRequests,
            timeoutSeconds: settings.timeoutSeconds
        )
    }
}
