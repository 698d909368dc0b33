import AdminProtocol
import ClusterReports
package import Homeserver
import MultiRaft
import Partitions

extension ClusterView {
    /// Returns the state of an upgrade. It needs no quorum and does not wait for peers.
    func upgradeStatus() throws(AdminFailure) -> UpgradeStatus { upgradeStatus(of: try health()) }

    /// Whether this node, or another node according to its last report, has paused Raft snapshots.
    package var snapshotsPaused: Bool {
        // The report of a node that is down can predate the finalization.
        node.snapshotsPaused
            || reports.latest.values.contains {
                $0.upgrade.snapshotsPaused && $0.upgrade.levels.upperBound > node.featureLevel
            }
    }

    /// Returns the state of an upgrade according to the reports in `cluster`.
    package func upgradeStatus(of cluster: ClusterHealth) -> UpgradeStatus {
        let members = cluster.nodes.map { member in
            UpgradeStatus.Member(
                id: member.id,
                name: member.name,
                isUp: member.isUp,
                release: member.report.map { ($0.version, $0.upgrade) }
            )
        }
        return UpgradeStatus(level: node.featureLevel, members: members)
    }
}

extension UpgradeStatus {
    /// The operator's next step, or nil if no upgrade is in progress.
    var advice: String? {
        switch state {
        case .idle: nil
        case _ where !canRollBack:
            "A finalization is incomplete. Run `warbler cluster finalize` again."
        case .mixed: "Upgrade the remaining nodes one at a time, or roll the upgraded nodes back."
        case .pending:
            obstacle(hasBackup: true)?.message
                ?? "Run `warbler cluster finalize` when you no longer need to roll back."
        }
    }
}
