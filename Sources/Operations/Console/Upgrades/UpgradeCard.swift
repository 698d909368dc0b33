import AdminProtocol
import Homeserver
import Localization
import WebUI

/// The parts of the Cluster page that show the state of an upgrade.
extension ConsoleContext {
    func versionTile(_ status: ClusterStatusResponse) -> HTML {
        let label = t("Version")
        let version = status.members.compactMap(\.version).first ?? "–"
        switch status.upgrade.state {
        case .mixed:
            let note = t("Finish the upgrade")
            return stat(label, t("Mixed"), note, tone: .warning)
        case .pending:
            let note = t("Not finalized")
            return stat(label, version, note, tone: .warning)
        case .idle:
            let level = number(status.upgrade.featureLevel)
            let note = t("Feature level \(level)")
            return stat(label, version, note)
        }
    }

    /// Returns a card while an upgrade is in progress.
    func upgradeCard(_ upgrade: UpgradeResponse) -> HTML {
        guard upgrade.state != .idle else { return "" }
        let level = number(upgrade.featureLevel)
        var lines = [
            upgrade.state == .mixed
                ? t("The nodes run different versions, at feature level \(level).")
                : t(
                    "All nodes run the new version, but the cluster is still at feature level \(level)."
                )
        ]
        if upgrade.rollbackPossible == true {
            lines.append(
                t("Until finalization, you can roll back by starting the previous version.")
            )
        }
        if upgrade.snapshotsPaused {
            lines.append(
                t(
                    "Raft snapshots and log truncation are paused until finalization, so disk usage grows."
                )
            )
        }
        let text = HTML(joining: lines.map { line -> HTML in "<p>\(line)</p>" })
        return card(
            t("Upgrade in progress"),
            "\(text)\(finalization(upgrade))"
        )
    }

    private func finalization(_ upgrade: UpgradeResponse) -> HTML {
        if let reason = upgrade.autoFinalizeBlockedBy {
            let title = t("Automatic finalization is blocked.")
            return notice(.information, title, "<p>\(message(reason))</p>")
        }
        guard let seconds = upgrade.autoFinalizeInSeconds else { return "" }
        let left = duration(seconds * 1_000)
        let text = t(
            "If all nodes stay healthy, the cluster finalizes the upgrade in \(left). To finalize it now, run:"
        )
        return "<p>\(text)</p>\(command("sudo warbler cluster finalize"))"
    }
}
