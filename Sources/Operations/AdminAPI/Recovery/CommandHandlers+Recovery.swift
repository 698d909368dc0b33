import AdminProtocol
import BackupService

extension CommandHandlers {
    mutating func addRecovery() {
        add(\.clusterRecover) { try $0.recovery.run($1, $0.progress) }
        add(\.clusterRecoverRegion) { try $0.server.recoverRegion($1, $0.progress) }
    }
}
