import AdminDefinitions
import AdminProtocol
import WebUI

extension ConsolePage {
    /// The restorable period, the backup targets and the restore drills. The page is not live,
    /// because `backup.status` reads from every target.
    static let backups = ConsolePage(
        "backups",
        Text("Backups", "Backups", "备份"),
        icon: .backups,
        isAllowed: { $0.can(\.backupStatus) },
        render: { c in
            let (status, history) = (try c.run(\.backupStatus), try c.run(\.backupHistory))
            return BackupsPage(c: c, status: status, drills: history.drills).html
        }
    )
}

extension ConsoleAction {
    static let runDrill = ConsoleAction(
        "backups/drill",
        Text("Run restore drill", "Wiederherstellung testen", "运行恢复演练"),
        command: \.backupDrill
    ) { c in
        let target = try c.required("target")
        return ActionForm(
            summary: c.t(
                "Warbler restores the backup at \(target) into a temporary directory and compares it with the live data. The live data does not change. A large backup can take a long time.",
                "Warbler stellt das Backup unter \(target) in einem temporären Verzeichnis wieder her und vergleicht es mit den laufenden Daten. Diese ändern sich nicht. Ein großes Backup kann lange dauern.",
                "Warbler 会将 \(target) 的备份恢复到临时目录，并与在线数据比对。在线数据不会改变。备份较大时可能需要较长时间。"
            )
        )
    } perform: { c in
        let drill = try c.run(\.backupDrill, DrillRequest(target: try c.required("target")))
        let details = c.facts([
            (c.t("Target", "Ziel", "目标"), c.code(drill.target)),
            (
                c.t("Restored up to", "Wiederhergestellt bis", "恢复至"),
                "\(c.time(drill.restoredUntil))"
            ),
            (c.messagesCheckedLabel, "\(c.number(drill.messagesDecrypted))"),
            (c.t("Duration", "Dauer", "耗时"), "\(c.duration(drill.durationSeconds * 1_000))"),
        ])
        let text =
            drill.firstSkippedPartition == nil
            ? c.t("The restore drill passed.", "Der Test war erfolgreich.", "恢复演练已通过。")
            : c.t(
                "The drill passed, but there was disk space for only a part of the backup.",
                "Der Test war erfolgreich, aber der Speicherplatz reichte nur für einen Teil des Backups.",
                "演练已通过，但磁盘空间仅够恢复部分备份。"
            )
        return .done(text, details: details)
    }
}

extension BackupStatusResponse.Target {
    /// Whether the copy is up to date, and a failed drill is the only problem.
    fileprivate var hasOnlyFailedDrill: Bool { failedDrill?.isOnlyProblem == true }

    /// The location of the target, quoted if a shell would split or expand it.
    fileprivate var shellArgument: String {
        let punctuation: Set<Character> = ["/", ".", "_", ":", "-"]
        let isPlain = target.allSatisfy { $0.isLetter || $0.isNumber || punctuation.contains($0) }
        let parts = target.split(separator: "'" as Character, omittingEmptySubsequences: false)
        let escaped: String = parts.joined(separator: "'\\''")
        return isPlain ? target : "'\(escaped)'"
    }
}

extension ConsoleContext {
    /// Returns the tile with the age of the newest backup.
    func backupTile(_ status: BackupStatusResponse) -> HTML {
        let label = t("Last backup", "Letztes Backup", "最近备份")
        let unhealthy = status.targets.filter { !$0.healthy }
        let isDrillOnly = !unhealthy.isEmpty && unhealthy.allSatisfy { $0.hasOnlyFailedDrill }
        let problem =
            isDrillOnly
            ? t(
                "Copied, but the restore drill failed",
                "Kopiert, aber der Wiederherstellungstest ist fehlgeschlagen",
                "已复制，但恢复演练失败"
            )
            : t("A target has a problem", "Ein Ziel hat ein Problem", "有备份目标存在问题")
        guard let newest = status.targets.compactMap(\.restorableUntil).max() else {
            let note =
                status.targets.isEmpty
                ? t("Backups are not set up", "Backups sind nicht eingerichtet", "尚未配置备份")
                : t("No backup is complete", "Kein Backup ist vollständig", "尚无完整备份")
            return stat(label, t("None", "Keines", "无"), note, tone: .bad)
        }
        let note = status.healthy ? t("Up to date", "Aktuell", "已是最新") : problem
        let hasFailedDrill = status.targets.contains { $0.failedDrill != nil }
        let value = hasFailedDrill ? t("Unverified", "Unbestätigt", "未验证") : ago(newest)
        return stat(label, value, note, tone: status.healthy ? .good : .bad)
    }

    fileprivate var messagesCheckedLabel: String {
        t("Messages sampled", "Geprüfte Nachrichten", "抽查消息数")
    }
}

private struct BackupsPage {
    let c: ConsoleContext
    let status: BackupStatusResponse
    let drills: [DrillHistoryResponse.Drill]

    var html: HTML {
        let header = c.header(
            c.t("Backups", "Backups", "备份"),
            c.t(
                "Warbler copies every change to each target, and encrypts it first.",
                "Warbler verschlüsselt jede Änderung und kopiert sie in jedes Ziel.",
                "Warbler 会将每项变更加密后复制到各个备份目标。"
            )
        )
        guard !status.targets.isEmpty else {
            let title = c.t("Backups are not set up", "Backups sind nicht eingerichtet", "尚未配置备份")
            let risk = c.t(
                "If the disks fail, all messages and accounts are lost.",
                "Wenn die Festplatten ausfallen, gehen alle Nachrichten und Konten verloren.",
                "如果磁盘损坏，所有消息和账户都将丢失。"
            )
            return
                "\(header)\(c.notice(.bad, title, "<p>\(risk)</p>"))\(addTargetCard)\(restoreCard)"
        }
        let problems = status.targets.compactMap { target -> HTML? in
            guard let error = target.error else { return nil }
            let name = target.target
            let title = c.t(
                "The backup at \(name) needs attention.",
                "Das Backup unter \(name) hat ein Problem.",
                "\(name) 的备份需要处理。"
            )
            let body: HTML =
                "<p>\(c.message(error))</p>\(c.englishOnlyHint)\(drillAdvice(for: target))"
            return c.notice(.bad, title, body)
        }
        return """
            \(header)\(HTML(joining: problems))\(c.stats([c.backupTile(status), periodTile, drillTile]))
            \(targetsCard)\(drillsCard)\(addTargetCard)\(restoreCard)
            """
    }

    /// Returns the next step after a failed drill, or nothing if the target has another error.
    private func drillAdvice(for target: BackupStatusResponse.Target) -> HTML {
        guard let drill = target.failedDrill else { return "" }
        guard drill.withRecoveryKey else {
            let text = c.t(
                "Fix the cause, and then run the restore drill again.",
                "Beheben Sie die Ursache, und wiederholen Sie dann den Test.",
                "请排除原因，然后重新运行恢复演练。"
            )
            return "<p>\(text)</p>"
        }
        let text = c.t(
            "Check that the recovery file belongs to this backup. The “Run restore drill” button does not test the recovery file, so repeat the drill on a node:",
            "Prüfen Sie, ob die Wiederherstellungsdatei zu diesem Backup gehört. Die Schaltfläche „Wiederherstellung testen“ prüft diese Datei nicht. Wiederholen Sie den Test daher auf einem Knoten:",
            "请检查恢复文件是否属于此备份。“运行恢复演练”按钮不会检验恢复文件，因此请在节点上重新运行演练："
        )
        let command = c.command(
            "sudo warbler backup drill \(target.shellArgument) --recovery-file warbler-recovery.txt"
        )
        let lost = c.t(
            "Without a matching file, this backup cannot be restored. In that case, add an empty target with a new recovery file name (see “Add a target”), and test the new file. Then stop the old backup:",
            "Ohne passende Datei lässt sich dieses Backup nicht wiederherstellen. Fügen Sie in diesem Fall ein leeres Ziel mit einem neuen Namen für die Wiederherstellungsdatei hinzu (siehe „Ziel hinzufügen“), und testen Sie die neue Datei. Beenden Sie dann das alte Backup:",
            "如果没有匹配的文件，此备份将无法恢复。此时请使用新的恢复文件名添加一个空目标（见“添加备份目标”），并检验新文件，然后停止旧备份："
        )
        let stop = c.command("sudo warbler backup stop \(target.shellArgument)")
        return "<p>\(text)</p>\(command)<p>\(lost)</p>\(stop)"
    }

    private var periodTile: HTML {
        let label = c.t("Restorable period", "Wiederherstellbarer Zeitraum", "可恢复时段")
        guard let start = status.historyStartsAt,
            let end = status.targets.compactMap(\.restorableUntil).max()
        else { return c.stat(label, "–") }
        guard status.targets.contains(where: { $0.failedDrill == nil }) else {
            let note = c.t(
                "Known after a drill passes",
                "Erst nach bestandenem Test bekannt",
                "演练通过后方可确定"
            )
            return c.stat(label, c.t("Unknown", "Unbekannt", "未知"), note, tone: .warning)
        }
        let (since, days) = (c.time(start), status.windowDays)
        let note = c.t(
            "Since \(since); limit: \(days) days",
            "Seit \(since); Grenze: \(days) Tage",
            "自 \(since) 起，上限 \(days) 天"
        )
        return c.stat(label, c.duration(end - start), note)
    }

    private var drillTile: HTML {
        let label = c.t("Last restore drill", "Letzter Test", "最近恢复演练")
        // The failure of one target must not hide behind the later success of another.
        let latest = status.targets.compactMap { target in
            drills.first { $0.target == target.target }
        }
        guard let drill = latest.first(where: { $0.error != nil }) ?? drills.first else {
            return c.stat(label, c.t("None yet", "Noch keiner", "尚未进行"), tone: .warning)
        }
        let (text, tone) = result(of: drill)
        return c.stat(label, text, c.time(drill.beganAt), tone: tone)
    }

    private func result(of drill: DrillHistoryResponse.Drill) -> (text: String, tone: Tone) {
        switch drill.result {
        case "passed": (c.t("Passed", "Erfolgreich", "通过"), .good)
        case "partial": (c.t("Partly tested", "Teilweise geprüft", "部分通过"), .warning)
        default: (c.t("Failed", "Fehlgeschlagen", "失败"), .bad)
        }
    }

    private var targetsCard: HTML {
        let headings = [
            c.t("Target", "Ziel", "目标"), c.t("Status", "Status", "状态"),
            c.t("Copied up to", "Kopiert bis", "已复制至"), c.t("Delay", "Rückstand", "延迟"),
            c.t("Size", "Größe", "大小"),
        ]
        let rows = status.targets.map { target -> [HTML] in
            let failure =
                target.hasOnlyFailedDrill
                ? c.t("Drill failed", "Test fehlgeschlagen", "演练失败")
                : c.t("Failing", "Fehlerhaft", "异常")
            let state =
                target.healthy
                ? c.badge(c.t("Healthy", "In Ordnung", "正常"), .good)
                : target.error == nil
                    ? c.badge(c.t("Catching up", "Holt auf", "追赶中"), .warning)
                    : c.badge(failure, .bad)
            return [
                c.code(target.target), state, "\(target.restorableUntil.map { c.time($0) } ?? "–")",
                "\(c.duration(target.lagSeconds * 1_000))",
                "\(target.sizeBytes.map { c.bytes($0) } ?? "–")",
                c.button(.runDrill, ["target": target.target]),
            ]
        }
        let columns = c.can(\.backupDrill) ? headings + [""] : headings
        return c.card(c.t("Targets", "Ziele", "备份目标"), c.table(columns, rows))
    }

    private var drillsCard: HTML {
        let headings = [
            c.t("Started", "Beginn", "开始时间"), c.t("Result", "Ergebnis", "结果"),
            c.t("Target", "Ziel", "目标"), c.t("Duration", "Dauer", "耗时"), c.messagesCheckedLabel,
        ]
        let key = c.t("With the recovery file", "Mit Wiederherstellungsdatei", "使用恢复文件")
        let rows = drills.map { drill -> [HTML] in
            let (text, tone) = result(of: drill)
            let error: HTML =
                drill.error.map { "<p class=\"hint long\">\(c.message($0))</p>" } ?? ""
            return [
                "<span class=\"nowrap\">\(c.time(drill.beganAt))</span>\(c.hint(drill.withRecoveryKey ? key : ""))",
                "\(c.badge(text, tone))\(error)", c.code(drill.target),
                "\(c.duration(drill.durationSeconds * 1_000))",
                "\(c.number(drill.messagesDecrypted))",
            ]
        }
        let none = c.empty(
            c.t("No drills yet", "Noch keine Tests", "尚无演练"),
            c.t(
                "The first drill starts by itself after the first backup.",
                "Der erste Test beginnt nach dem ersten Backup von selbst.",
                "首次备份完成后会自动进行第一次演练。"
            )
        )
        return c.card(
            c.t("Restore drills", "Wiederherstellungstests", "恢复演练"),
            c.t(
                "A drill is a trial restore that proves that the backup works. Drills also run automatically. Ordinary drills do not test the recovery file. To test the file, run the drill on a node with --recovery-file.",
                "Ein Test stellt das Backup probeweise wieder her. Tests laufen auch automatisch. Gewöhnliche Tests prüfen die Wiederherstellungsdatei nicht. Um die Datei zu prüfen, starten Sie den Test auf einem Knoten mit --recovery-file.",
                "演练即试恢复，用于验证备份可用。演练也会自动运行。常规演练不会检验恢复文件。如需检验该文件，请在节点上使用 --recovery-file 运行演练。"
            ),
            c.table(headings, rows, empty: none)
        )
    }

    private var restoreCard: HTML {
        let steps = c.t(
            "Stop Warbler on all remaining nodes. Then copy the configuration and the recovery file to a machine with an empty data directory, and run this command there:",
            "Stoppen Sie Warbler auf allen verbliebenen Knoten. Kopieren Sie dann die Konfiguration und die Wiederherstellungsdatei auf einen Rechner mit leerem Datenverzeichnis, und führen Sie dort aus:",
            "请先在所有剩余节点上停止 Warbler，然后将配置和恢复文件复制到数据目录为空的机器上，并在该机器上执行："
        )
        let note = c.t(
            "To return the whole server to an earlier time, add this option with a time in UTC:",
            "Um den ganzen Server auf einen früheren Stand zurückzusetzen, ergänzen Sie diese Option mit einer Zeit in UTC:",
            "如需将整个服务器恢复到更早的时间点，请添加此选项（UTC 时间）："
        )
        let command = c.command("sudo warbler setup --restore warbler-recovery.txt")
        let option = c.code("--to \"YYYY-MM-DD HH:MM:SS\"")
        return c.card(
            c.t("Restore a backup", "Backup wiederherstellen", "恢复备份"),
            "<p>\(steps)</p>\(command)<p class=\"hint\">\(note) \(option)</p>"
        )
    }

    private var addTargetCard: HTML {
        let reason = c.t(
            "A backup contains all data and keys, so only root can start one. Run this command on a node:",
            "Ein Backup enthält alle Daten und Schlüssel, daher kann nur root eines starten. Führen Sie auf einem Knoten aus:",
            "备份包含所有数据和密钥，因此只有 root 可以启动。请在节点上执行："
        )
        let note = c.t(
            "TARGET is a directory or an rclone remote. The command creates the recovery file, or reads the key from an existing one, and adds the target to the file. You need this file to restore the backup, so keep it on another machine.",
            "TARGET ist ein Verzeichnis oder ein rclone-Remote. Der Befehl erstellt die Wiederherstellungsdatei oder liest den Schlüssel aus einer vorhandenen und trägt das Ziel ein. Sie brauchen diese Datei zur Wiederherstellung. Bewahren Sie sie auf einem anderen Rechner auf.",
            "TARGET 是目录或 rclone 远程存储。该命令会创建恢复文件（如已存在则从中读取密钥），并将目标写入该文件。恢复备份时需要此文件，请将其保存在另一台机器上。"
        )
        let command = c.command(
            "sudo warbler backup start TARGET --recovery-file warbler-recovery.txt"
        )
        return c.card(
            c.t("Add a target", "Ziel hinzufügen", "添加备份目标"),
            "<p>\(reason)</p>\(command)\(c.hint(note))"
        )
    }
}
