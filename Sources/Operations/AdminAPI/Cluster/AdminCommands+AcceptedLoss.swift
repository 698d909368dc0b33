import AdminProtocol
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
        do { try endSessions() } catch {
            throw AdminFailure(
                code: error.code,
                message:
                    "Cannot end the sessions after the accepted loss: \(error.message) To start "
                    + "with the sessions that remain, delete \(marker)."
            )
        }
        try removeFile(marker)
        logger.log(
            .warning,
            "sessions ended after an accepted loss",
            [.status: "Clients are refused. See `warbler guide AdmitClients`."]
        )
    }

    private func endSessions() throws(AdminFailure) {
        let denial = ChangeIPRules(IPRuleScope(), .deny, .everything, by: nil)
        _ = try submit(.changeIPRules(denial), to: .control)
        let isFinalized = node.featureLevel >= Reconcile.introduced
        // No recovery has this number, so the repairs always take effect.
        func repair(_ repair: Reconcile.Repair) -> Command.Action {
            .reconcile(Reconcile(recovery: .max, repair))
        }
        if isFinalized { _ = try submit(repair(.pauseExpiry), to: .control) }
        let (integrations, users) = try waiting { [gateway] () -> ([IntegrationRow], [UserID]) in
            let accounts = try await gateway.reading.latestOfAccounts().accounts()
            return (try await gateway.reading.latestIntegrations().rows(), accounts.map(\.userID))
        }
        // The settings stay encrypted, because their key may be among the lost entries.
        for var row in integrations {
            (row.isPaused, row.revision) = (true, row.revision + 1)
            _ = try submit(.setIntegration(SetIntegration(IntegrationSet(row))), to: .control)
        }
        for user in users {
            let action: Command.Action =
                isFinalized
                ? repair(.signOut(user, locks: []))
                : .removeDevices(RemoveDevices(userID: user, deviceIDs: []))
            _ = try submit(action, to: node.partition(of: user))
        }
    }
}
