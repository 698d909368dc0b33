import AdminDefinitions
import WebUI

/// The parts of the Cluster page that show the state of an upgrade.
extension ConsoleContext {
    func versionTile(_ status: ClusterStatusResponse) -> HTML {
        let label = t("Version", "Version", "版本")
        let version = status.members.compactMap(\.version).first ?? "–"
        switch status.upgrade.state {
        case "mixed":
            let note = t("Finish the upgrade", "Upgrade abschließen", "请完成升级")
            return stat(label, t("Mixed", "Gemischt", "不一致"), note, tone: .warning)
        case "pending":
            let note = t("Not finalized", "Nicht finalisiert", "尚未最终确认")
            return stat(label, version, note, tone: .warning)
        default:
            let level = number(status.upgrade.featureLevel)
            let note = t("Feature level \(level)", "Funktionsstufe \(level)", "功能级别 \(level)")
            return stat(label, version, note)
        }
    }

    /// Returns a card while an upgrade is in progress.
    func upgradeCard(_ upgrade: UpgradeResponse) -> HTML {
        guard upgrade.state != "none" else { return "" }
        let level = number(upgrade.featureLevel)
        var lines = [
            upgrade.state == "mixed"
                ? t(
                    "The nodes run different versions, at feature level \(level).",
                    "Die Knoten laufen mit verschiedenen Versionen auf Funktionsstufe \(level).",
                    "各节点运行的版本不一致，功能级别为 \(level)。"
                )
                : t(
                    "All nodes run the new version, but the cluster is still at feature level \(level).",
                    "Alle Knoten laufen mit der neuen Version, aber der Cluster ist noch auf Funktionsstufe \(level).",
                    "所有节点均已运行新版本，但集群仍处于功能级别 \(level)。"
                )
        ]
        if upgrade.rollbackPossible == true {
            lines.append(
                t(
                    "Until finalization, you can roll back by starting the previous version.",
                    "Bis zur Finalisierung können Sie zurückkehren, indem Sie die vorherige Version starten.",
                    "在最终确认之前，可以通过启动先前版本进行回滚。"
                )
            )
        }
        if upgrade.snapshotsPaused {
            lines.append(
                t(
                    "Raft snapshots and log truncation are paused until finalization, so disk usage grows.",
                    "Raft-Snapshots und das Kürzen des Logs pausieren bis zur Finalisierung, daher wächst der Speicherbedarf.",
                    "在最终确认之前，Raft 快照和日志截断已暂停，因此磁盘用量会增长。"
                )
            )
        }
        let text = HTML(joining: lines.map { line -> HTML in "<p>\(line)</p>" })
        return card(
            t("Upgrade in progress", "Upgrade läuft", "正在升级"),
            "\(text)\(finalization(upgrade))"
        )
    }

    private func finalization(_ upgrade: UpgradeResponse) -> HTML {
        if let reason = upgrade.autoFinalizeBlockedBy {
            let title = t(
                "Automatic finalization is blocked.",
                "Die automatische Finalisierung ist blockiert.",
                "自动最终确认已被阻止。"
            )
            return notice(.information, title, "<p>\(message(reason))</p>")
        }
        guard let seconds = upgrade.autoFinalizeInSeconds else { return "" }
        let left = duration(seconds * 1_000)
        let text = t(
            "If all nodes stay healthy, the cluster finalizes the upgrade in \(left). To finalize it now, run:",
            "Wenn alle Knoten fehlerfrei laufen, finalisiert der Cluster das Upgrade in \(left) selbst. So finalisieren Sie es sofort:",
            "如果所有节点保持正常，集群将在 \(left)后最终确认升级。如需立即确认，请执行："
        )
        return "<p>\(text)</p>\(command("sudo warbler cluster finalize"))"
    }
}
