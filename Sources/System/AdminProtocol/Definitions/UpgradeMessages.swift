// swift-format-ignore-file

package import Homeserver

extension UpgradeStatus.State: AdminChoice {}

/// The `upgrade` section of `cluster.status`.
package struct UpgradeResponse: Codable, Sendable {
    package let state: UpgradeStatus.State
    /// The cluster's feature level, and the highest level that all nodes support.
    package let featureLevel, availableLevel: Int64
    /// Whether any node takes no Raft snapshots and keeps its log until finalization.
    package let snapshotsPaused: Bool
    /// These values are nil unless a node supports a level above the cluster's.
    package var rollbackPossible: Bool?
    package var autoFinalizeInSeconds: Int64?
    package var autoFinalizeBlockedBy, warning: String?
    package init(
        state: UpgradeStatus.State, featureLevel: Int64, availableLevel: Int64,
        snapshotsPaused: Bool
    ) {
        (self.state, self.snapshotsPaused) = (state, snapshotsPaused)
        (self.featureLevel, self.availableLevel) = (featureLevel, availableLevel)
    }
}

/// The arguments of `cluster.finalize`.
package struct FinalizeRequest: Codable, Sendable {
    package let withoutBackup: Bool?
    package init(withoutBackup: Bool? = nil) { self.withoutBackup = withoutBackup }
}

/// The result of `cluster.finalize`. `finalized` is false if there was nothing to finalize.
package struct FinalizeResponse: Codable, Sendable {
    package let finalized: Bool
    package let featureLevel: Int64
    package let message: String
    package init(finalized: Bool, featureLevel: Int64, message: String) {
        (self.finalized, self.featureLevel, self.message) = (finalized, featureLevel, message)
    }
}
