import Alerting
import BackupFormat
import ClusterReports
import Detectors
import Media
package import Primitives

/// The peer messages that services exchange.
///
/// The transport decodes the listed types even before their services have started, and reports any
/// other kind as unknown. The tests and the fuzz target use the same list.
package enum PeerCatalogue {
    package static let services: [any PeerPayload.Type] = [
        AlertGossip.self, AuditDigestReport.self, BackupConfirmation.self, BackupErrors.self,
        BlobMessage.self, LocalAlerts.self, MediaStoreReport.self,
        FilesHeld.self, NodeReport.self, PeerActivity.self, ServingReport.self, SharedSettings.self,
        UsageHistory.self, FileProgress.self,
    ]
}
