import AdminProtocol
import Localization
import WebUI

extension ConsolePage {
    /// The restorable period, the backup targets and the restore drills. The page is not live,
    /// because `backup.status` reads from every target.
    static let backups = ConsolePage(
        "backups",
        Text("Backups"),
        guide: "BackUp",
        icon: .backups,
        isAllowed: { $0.can(\.backupStatus) },
        render: { c in
            let (status, history) = (try c.run(\.backupStatus), try c.run(\.backupHistory))
            let checklist = try c.restoreChecklistCard()
            return BackupsPage(c: c, status: status, drills: history.drills, checklist: checklist)
                .html
        }
    )
}

extension ConsoleAction {
    static let runDrill = ConsoleAction(
        "backups/drill",
        Text("Run restore drill"),
        command: \.backupDrill
    ) { c in
        let target = try c.required("target")
        return ActionForm(
            summary: c.t(
                "Warbler restores the backup at \(target) into a temporary directory and compares it with the live data. The live data does not change. A large backup can take a long time."
            )
        )
    } perform: { c in
        let drill = try c.run(\.backupDrill, DrillRequest(target: try c.required("target")))
        let details = c.facts([
            (c.t("Target"), c.code(drill.target)),
            (
                c.t("Restored up to"),
                "\(c.time(drill.restoredUntil))"
            ),
            (c.messagesCheckedLabel, "\(c.number(drill.messagesDecrypted))"),
            (
                c.t("Duration", context: "time taken"),
                "\(c.duration(drill.durationSeconds * 1_000))"
            ),
        ])
        let text =
            drill.firstSkippedPartition == nil
            ? c.t("The restore drill passed.")
            : c.t("The drill passed, but there was disk space for only a part of the backup.")
        return .done(text, details: details)
    }
}

extension BackupStatusResponse.Target {
    /// Whether the copy is up to date, and a failed drill is the only problem.
    fileprivate var hasOnlyFailedDrill: Bool { failedDrill?.isOnlyProblem == true }
}

extension ConsoleContext {
    /// Returns the tile with the age of the newest backup.
    func backupTile(_ status: BackupStatusResponse) -> HTML {
        let label = t("Last backup")
        let unhealthy = status.targets.filter { !$0.healthy }
        let isDrillOnly = !unhealthy.isEmpty && unhealthy.allSatisfy { $0.hasOnlyFailedDrill }
        let problem =
            isDrillOnly
            ? t("Copied, but the restore drill failed")
            : t("A target has a problem")
        let newest = status.targets.compactMap(\.restorableUntil).max()
        if status.targets.contains(where: { $0.unconfirmed == true && $0.restorableUntil == newest }
        ) {
            let note = newest.map { lastConfirmed($0) } ?? problem
            return stat(label, t("Unknown"), note, tone: status.healthy ? .warning : .bad)
        }
        guard let newest else {
            let note =
                status.targets.isEmpty
                ? t("Backups are not set up")
                : t("No backup is complete")
            return stat(label, t("None", context: "backups"), note, tone: .bad)
        }
        let note = status.healthy ? t("Up to date") : problem
        let hasFailedDrill = status.targets.contains { $0.failedDrill != nil }
        let value = hasFailedDrill ? t("Unverified") : ago(newest)
        return stat(label, value, note, tone: status.healthy ? .good : .bad)
    }

    fileprivate func lastConfirmed(_ milliseconds: Int64) -> String {
        let date = time(milliseconds)
        return t("Last confirmed: \(date)")
    }

    fileprivate var messagesCheckedLabel: String {
        t("Messages sampled")
    }
}

private struct BackupsPage {
    let c: ConsoleContext
    let status: BackupStatusResponse
    let drills: [DrillHistoryResponse.Drill]
    let checklist: HTML

    var html: HTML {
        let heading = c.header(
            c.t("Backups"),
            c.t("Warbler copies every change to each target, and encrypts it first.")
        )
        let header: HTML = "\(heading)\(checklist)"
        guard !status.targets.isEmpty else {
            let title = c.t("Backups are not set up")
            let risk = c.t("If the disks fail, all messages and accounts are lost.")
            return
                "\(header)\(c.notice(.bad, title, "<p>\(risk)</p>\(resumeAdvice)"))\(addTargetCard)\(restoreCard)"
        }
        let problems = status.targets.compactMap { target -> HTML? in
            guard let error = target.error else { return nil }
            let name = target.target
            let title = c.t("The backup at \(name) needs attention.")
            let body: HTML =
                "<p>\(c.message(error))</p>\(c.englishOnlyHint)\(drillAdvice(for: target))"
            return c.notice(.bad, title, body)
        }
        return """
            \(header)\(HTML(joining: problems))\(windowNotice)\(c.stats([c.backupTile(status), periodTile, drillTile]))
            \(targetsCard)\(gapsCard)\(drillsCard)\(addTargetCard)\(restoreCard)
            """
    }

    private var resumeAdvice: HTML {
        guard status.restoredUntil != nil else { return "" }
        let text = c.t("This server was restored. If it replaces the original, resume the backups:")
        let command = c.command("sudo warbler backup resume --recovery-file warbler-recovery.txt")
        return "<p>\(text)</p>\(command)"
    }

    private var windowNotice: HTML {
        guard let next = status.scheduledWindow else { return "" }
        let (time, days) = (c.time(next.effectiveAt), next.days)
        let text = c.t("From \(time), backups older than \(days) days are deleted. To cancel:")
        let command = c.command("sudo warbler backup keep --cancel")
        return c.notice(.warning, c.t("Backup window shortened"), "<p>\(text)</p>\(command)")
    }

    /// Returns the next step after a failed drill, or nothing if the target has another error.
    private func drillAdvice(for target: BackupStatusResponse.Target) -> HTML {
        guard let drill = target.failedDrill else { return "" }
        guard drill.withRecoveryKey else {
            let text = c.t("Fix the cause, and then run the restore drill again.")
            return "<p>\(text)</p>"
        }
        let text = c.t(
            "Check that the recovery file belongs to this backup. The “Run restore drill” button does not test the recovery file, so repeat the drill on a node:"
        )
        let command = c.command(
            "sudo warbler backup drill \(shellQuoted(target.target)) --recovery-file warbler-recovery.txt"
        )
        let lost = c.t(
            "Without a matching file, this backup cannot be restored. In that case, add an empty target with a new recovery file name (see “Add a target”), and test the new file. Then stop the old backup:"
        )
        let stop = c.command("sudo warbler backup stop \(shellQuoted(target.target))")
        return "<p>\(text)</p>\(command)<p>\(lost)</p>\(stop)"
    }

    private var periodTile: HTML {
        let label = c.t("Restorable period")
        guard let start = status.historyStartsAt,
            let end = status.targets.compactMap(\.restorableUntil).max()
        else {
            let isUnknown = status.targets.contains { $0.unconfirmed == true }
            return c.stat(label, isUnknown ? c.t("Unknown") : "–")
        }
        guard status.targets.contains(where: { $0.failedDrill == nil }) else {
            let note = c.t("Known after a drill passes")
            return c.stat(label, c.t("Unknown"), note, tone: .warning)
        }
        let (since, days) = (c.time(start), status.windowDays)
        let note = c.t("Since \(since); limit: \(days) days")
        return c.stat(label, c.duration(end - start), note)
    }

    private var drillTile: HTML {
        let label = c.t("Last restore drill")
        // The failure of one target must not hide behind the later success of another.
        let latest = status.targets.compactMap { target in
            drills.first { $0.target == target.target }
        }
        guard let drill = latest.first(where: { $0.error != nil }) ?? drills.first else {
            return c.stat(label, c.t("None yet"), tone: .warning)
        }
        let (text, tone) = result(of: drill)
        return c.stat(label, text, c.time(drill.beganAt), tone: tone)
    }

    private func result(of drill: DrillHistoryResponse.Drill) -> (text: String, tone: Tone) {
        switch drill.result {
        case .passed: (c.t("Passed"), .good)
        case .partial: (c.t("Partly tested"), .warning)
        case .failed, .pending: (c.t("Failed"), .bad)
        }
    }

    private var targetsCard: HTML {
        let headings = [
            c.t("Target"), c.t("Status"),
            c.t("Copied up to"), c.t("Delay"), c.t("File delay"),
            c.t("Size"),
        ]
        let rows = status.targets.map { target -> [HTML] in
            let failure =
                target.hasOnlyFailedDrill
                ? c.t("Drill failed")
                : c.t("Failing", context: "backups")
            let waiting = target.lagSeconds == nil ? c.t("Unknown") : c.t("Catching up")
            let state =
                target.healthy
                ? c.badge(c.t("Healthy"), .good)
                : target.error == nil
                    ? c.badge(waiting, .warning)
                    : c.badge(failure, .bad)
            var outage = ""
            if let since = target.unreachableSince.map({ c.time($0) }) {
                outage = c.t("Unreachable since \(since)")
            }
            return [
                c.code(target.target), "\(state)\(c.hint(outage))", end(of: target),
                duration(target.lagSeconds), duration(target.fileLagSeconds),
                "\(target.sizeBytes.map { c.bytes($0) } ?? "–")",
                c.button(.runDrill, ["target": target.target]),
            ]
        }
        let columns = c.can(\.backupDrill) ? headings + [""] : headings
        return c.card(c.t("Targets"), c.table(columns, rows))
    }

    private func duration(_ seconds: Int64?) -> HTML {
        let text: String = seconds.map { c.duration($0 * 1_000) } ?? c.t("Unknown")
        return "\(text)"
    }

    private func end(of target: BackupStatusResponse.Target) -> HTML {
        let time = target.restorableUntil
        guard target.unconfirmed == true else { return "\(time.map { c.time($0) } ?? "–")" }
        let (unknown, note) = (c.t("Unknown"), time.map { c.lastConfirmed($0) } ?? "")
        return "\(unknown)\(c.hint(note))"
    }

    private var gapsCard: HTML {
        guard let gaps = status.unrestorablePeriods else { return "" }
        let rows = gaps.map { gap -> [HTML] in
            let cause = gap.cause == .damage ? c.t("Backup damaged") : c.t("Backup interrupted")
            return [
                c.code(gap.target), "\(c.time(gap.startsAt)) – \(c.time(gap.endsAt))", "\(cause)",
            ]
        }
        let headings = [c.t("Target"), c.t("Period"), c.t("Reason")]
        return c.card(c.t("Periods that cannot be restored"), c.table(headings, rows))
    }

    private var drillsCard: HTML {
        let headings = [
            c.t("Started"), c.t("Result"),
            c.t("Target"), c.t("Duration", context: "time taken"), c.messagesCheckedLabel,
        ]
        let key = c.t("With the recovery file")
        let rows = drills.map { drill -> [HTML] in
            let (text, tone) = result(of: drill)
            let error: HTML =
                drill.error.map { "<p class=\"hint long\">\(c.message($0))</p>" } ?? ""
            return [
                "\(c.time(drill.beganAt))\(c.hint(drill.withRecoveryKey ? key : ""))",
                "\(c.badge(text, tone))\(error)", c.code(drill.target),
                "\(c.duration(drill.durationSeconds * 1_000))",
                "\(c.number(drill.messagesDecrypted))",
            ]
        }
        let none = c.empty(
            c.t("No drills yet"),
            c.t("The first drill starts by itself after the first backup.")
        )
        return c.card(
            c.t("Restore drills"),
            c.t(
                "A drill is a trial restore that proves that the backup works. Drills also run automatically. Ordinary drills do not test the recovery file. To test the file, run the drill on a node with --recovery-file."
            ),
            c.table(headings, rows, empty: none)
        )
    }

    private var restoreCard: HTML {
        let steps = c.t(
            "Stop Warbler on all remaining nodes. Then copy the configuration and the recovery file to a machine with an empty data directory, and run this command there:"
        )
        let note = c.t(
            "To return the whole server to an earlier time, add this option with the time and its offset from UTC:"
        )
        let command = c.command("sudo warbler restore warbler-recovery.txt")
        let option = c.code("--to \"YYYY-MM-DD HH:MM:SS+HH:MM\"")
        var estimate = ""
        if let seconds = status.drills?.compactMap(\.estimatedRestoreSeconds).max() {
            let time = c.duration(seconds * 1_000)
            estimate = c.t("According to the last drill, a restore takes about \(time).")
        }
        return c.card(
            c.t("Restore a backup"),
            "<p>\(steps)</p>\(command)\(c.hint(estimate))<p class=\"hint\">\(note) \(option)</p>"
        )
    }

    private var addTargetCard: HTML {
        let reason = c.t(
            "A backup contains all data and keys, so only root can start one. Run this command on a node:"
        )
        let note = c.t(
            "TARGET is a directory or an rclone remote. The command creates the recovery file, or reads the key from an existing one, and adds the target to the file. You need this file to restore the backup, so keep it on another machine."
        )
        let command = c.command(
            "sudo warbler backup start TARGET --recovery-file warbler-recovery.txt"
        )
        return c.card(
            c.t("Add a target"),
            "<p>\(reason)</p>\(command)\(c.hint(note))"
        )
    }
}
