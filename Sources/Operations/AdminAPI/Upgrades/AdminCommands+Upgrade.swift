import AdminProtocol
import ClusterService
import GatewayCore
package import Platform

/// The finalization of upgrades.
extension AdminCommands {
    /// Starts automatic finalization, which needs the backup status.
    package func startUpgradeCoordinator() -> [Job] {
        view.upgrades.start(view, gateway.commands) {
            (try? backupStatus())?.targets.contains(where: \.healthy) ?? false
        }
    }

    func finalize(_ request: FinalizeRequest) throws -> FinalizeResponse {
        try view.upgrades.finalize(requiresBackup: request.withoutBackup != true)
    }
}
