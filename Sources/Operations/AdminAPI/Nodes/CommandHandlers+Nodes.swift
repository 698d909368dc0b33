import AdminProtocol
import ClusterService

extension CommandHandlers {
    mutating func addNodes() {
        add(\.clusterStatus) { try $0.clusterStatus($1) }
        add(\.clusterShow) { try $0.view.show($1) }
        add(\.clusterCheck) { try $0.checkNode() }
        add(\.clusterAddress) { try $0.view.move($1) }
        add(\.clusterAdd) { try $0.server.addNode($1) }
        add(\.clusterDrain) { try $0.server.drainNode($1, $0.progress) }
        add(\.clusterUndrain) { try $0.server.undrainNode($1) }
        add(\.clusterTransferLeadership) { try $0.server.transferLeadership($1, $0.progress) }
        add(\.clusterRemove) { .completed(try $0.server.removeNode($1)) }
        add(\.clusterTokenList) { try $0.server.listJoinTokens() }
        add(\.clusterTokenRevoke) { try $0.server.revokeJoinToken($1) }
    }
}
