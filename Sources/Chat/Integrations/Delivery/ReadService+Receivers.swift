package import GatewayCore
import Homeserver
import MatrixModel
package import Primitives
package import Queries

extension ReadService {
    /// Returns whether a delivery fails, for the URL of each active integration.
    package func receivers(of integrations: [Integration]) throws -> [NetworkURL: Bool] {
        var receivers: [NetworkURL: Bool] = [:]
        for integration in integrations where integration.isActive {
            guard let url = try integration.receiverURL() else { continue }
            let fails = try localView().isDeliveryFailing(to: integration.row.account)
            receivers[url] = fails || receivers[url] == true
        }
        return receivers
    }
}

extension Integration {
    fileprivate func receiverURL() throws -> NetworkURL? {
        switch row.kind {
        case .incomingWebhook: nil
        case .outgoingWebhook: try OutgoingWebhookSettings(settings).url
        case .applicationService: NetworkURL(base: appService?.url)
        case .assistant: try AssistantSettings(settings).endpoint()
        }
    }
}
