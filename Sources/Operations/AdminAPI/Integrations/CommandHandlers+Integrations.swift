import AdminProtocol
import Homeserver

extension CommandHandlers {
    mutating func addIntegrations() {
        add(\.assistantAdd) { .completed(try $0.server.addAssistant($1, by: $0.caller)) }
        add(\.assistantSet) { .completed(try $0.server.setAssistant($1)) }
        add(\.integrationList) { try $0.server.listIntegrations() }
        add(\.integrationShow) { try $0.server.showIntegration($1) }
        add(\.integrationPause) { try $0.server.pauseIntegration($1, true) }
        add(\.integrationResume) { try $0.server.pauseIntegration($1, false) }
        add(\.integrationSkip) { try $0.server.repairDelivery($1, .skip) }
        add(\.integrationResend) { try $0.server.repairDelivery($1, .resend) }
        add(\.integrationDiscard) { try $0.server.repairDelivery($1, .discard) }
        add(\.integrationRemove) { try $0.server.removeIntegration($1) }
        add(\.webhookAdd) { try $0.server.addWebhook($1, by: $0.caller) }
        add(\.webhookUpdate) { .completed(try $0.server.updateWebhook($1)) }
        add(\.webhookRotate) { .completed(try $0.server.rotateWebhook($1)) }
        add(\.appServicePreview) { try $0.server.previewAppService($1) }
        add(\.appServiceAdd) { .completed(try $0.server.addAppService($1, by: $0.caller)) }
        add(\.appServiceUpdate) { .completed(try $0.server.updateAppService($1)) }
        add(\.appServiceRotate) { .completed(try $0.server.rotateAppService($1)) }
        add(\.appServicePing) { try $0.server.pingAppService($1) }
        add(\.agentStop) { try $0.server.stopAgents($1, true) }
        add(\.agentRevoke) { try $0.server.revokeGrant($1) }
        add(\.agentResume) { try $0.server.stopAgents($1, false) }
    }
}
