import AdminProtocol
import ClusterService

extension CommandHandlers {
    /// These commands also work while the node is starting or has no quorum.
    mutating func addStatus() {
        add(\.status) { try $0.status() }
        add(\.settingsShow) {
            try $0.view.settings(of: $0.dispatcher.configuration, $0.storedPolicies)
        }
        add(\.historyShow) { try $0.view.history() }
        add(\.pendingCount) { try $0.server.countPending(as: $0.role) }
    }
}
