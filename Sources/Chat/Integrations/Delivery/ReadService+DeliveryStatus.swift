package import GatewayCore
import Homeserver
package import Queries

/// Reports the delivery of events to integrations.
extension ReadService {
    /// Returns the health and backlog of an integration. Any node can answer.
    package func deliveryStatus(of integration: Integration) async throws -> DeliveryStatus {
        guard integration.receivesEvents else { return DeliveryStatus() }
        return try await deliveryStatus(
            of: integration.row,
            namespaces: integration.namespaces,
            isActive: integration.isActive
        )
    }
}
