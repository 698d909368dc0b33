import ChangeFeeds
package import Homeserver
package import MatrixModel
import Primitives
import Projections

/// A view of the integrations and of the cluster state on which they depend.
package struct IntegrationView: Sendable {
    fileprivate let view: ReadView

    /// Returns all integrations, sorted by name.
    package func rows() throws(MatrixError) -> [IntegrationRow] {
        try view.mappingErrors { try view.reader(.control).integrations() }
    }

    package func row(_ id: IntegrationID) throws(MatrixError) -> IntegrationRow? {
        try view.mappingErrors { try view.reader(.control).integration(id) }
    }

    package func areAgentsStopped() throws(MatrixError) -> Bool {
        try view.mappingErrors { try view.reader(.control).areAgentsStopped() }
    }

    /// Returns a value that changes whenever all agents are stopped, and that a resume keeps.
    package func lastAgentStop() throws(MatrixError) -> [UInt8] {
        try view.mappingErrors { try view.reader(.control).lastAgentStop() }
    }

    /// The position after the last event that this node has applied, for each data partition.
    package var logEnds: [DeliveryPosition] {
        view.service.map.all.map {
            DeliveryPosition(partition: $0, position: .after(view.applied($0)))
        }
    }
}

extension ReadService {
    /// Returns a view of the local replica, which may be out of date.
    package func localIntegrations() -> IntegrationView { IntegrationView(view: view()) }

    /// Returns a view that contains all acknowledged changes of integrations.
    package func latestIntegrations() async throws -> IntegrationView {
        IntegrationView(view: try await latest(in: PartitionID.control))
    }

    /// Calls `body` as soon as the local rows of the integrations have changed. It must not block.
    package func whenIntegrationsChange(_ body: @escaping @Sendable () -> Void) {
        feed.observe { change in
            switch change {
            case .integrations, .partitionReplaced(.control): body()
            default: break
            }
        }
    }
}
