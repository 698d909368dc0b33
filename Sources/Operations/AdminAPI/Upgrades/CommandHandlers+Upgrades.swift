import AdminProtocol
import ClusterService

extension CommandHandlers {
    mutating func addUpgrades() {
        add(\.clusterCanStop) { try $0.view.canStop($1) }
        add(\.clusterStopLease) { try $0.server.takeStopLease($1) }
        add(\.clusterReleaseLease) { try $0.server.releaseStopLease($1) }
        add(\.clusterFinalize) { try $0.server.finalize($1) }
    }
}
