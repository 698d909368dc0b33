import AdminProtocol
import ClusterService

extension CommandHandlers {
    mutating func addTopology() {
        add(\.clusterPlacement) { try $0.view.placement() }
        add(\.clusterPlacementSet) { try $0.server.setPlacement($1) }
    }
}
