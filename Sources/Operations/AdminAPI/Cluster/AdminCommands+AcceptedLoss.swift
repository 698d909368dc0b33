import GatewayCore
import Homeserver
package import Logging
import MatrixModel
import MultiRaft
import NodeStorage
import Observability
import Platform
import Primitives
import Queries

/// The first start after `warbler log accept-loss`.
extension AdminCommands {
    /// Refuses all clients, ends all sessions and pauses integrations and expiry, because the lost
    /// entries may have contained revocations and legal holds. Call this before any service starts.
    package func endSessionsAfterLoss(_ logger: Logger) throws {
        let marker = LossMarker.path(in: files.directory)
        guard try TextFile.read(marker) != nil else { return }
        let denial = ChangeIPRules(IPRuleScope(), .deny, .everything, by: nil)
        _ = try submit(.changeIPRules(denial), to: .control)
        let isFinalized = node.featureLevel >= Reconcile.introduced
        // No recovery has this number, so the repairs always take effect.
        func repair(_ repair: Reconcile.Repair) -> Command.Action {
            .reconcile(Reconcile(recovery: .max, repair))
        }
        if isFinalized { _ = try submit(repair(.pauseExpiry), to: .control) }
        let users = try waiting { [gateway] () -> [UserID] in
            let store = IntegrationStore(gateway)
            for integration in try await store.latestIntegrations() {
                try await store.updateIntegration(integration.id) { row, _ in row.isPaused = true }
            }
            return try await gateway.reading.latestOfAccounts().accounts().map(\.userID)
        }
        for user in users {
            let action: Command.Action =
                isFinalized
                ? repair(.signOut(user, locks: []))
                : .removeDevices(RemoveDevices(userID: user, deviceIDs: []))
            _ = try submit(action, to: node.partition(of: user))
        }
        try removeFile(marker)
        logger.log(
            .warning,
            "sessions ended after an accepted loss",
            [.status: "Clients are refused. See `warbler guide AdmitClients`."]
        )
    }
}
