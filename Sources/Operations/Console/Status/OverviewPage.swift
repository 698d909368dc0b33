import AdminProtocol
import Localization
import Primitives
import WebUI

extension ConsolePage {
    /// A summary of the cluster's health and usage.
    static let overview = ConsolePage(
        "overview",
        Text("Overview"),
        guide: "Administer#use-the-console",
        icon: .overview,
        isLive: true,
        isAllowed: { $0.can(\.clusterStatus) },
        render: { try OverviewPage($0).html() }
    )
}

private struct OverviewPage {
    private static let alertsMax = 5
    private static let findingsMax = 3

    let c: ConsoleContext
    let cluster: ClusterStatusResponse
    let alerts: [AlertResponse]

    init(_ context: ConsoleContext) throws {
        c = context
        cluster = try context.run(\.clusterStatus, ClusterStatusRequest(quick: true))
        alerts = try context.run(\.alertList).alerts
    }

    func html() throws -> HTML {
        let backup = try c.slow("backup") { c.backupTile(try c.run(\.backupStatus)) }
        let tiles = [c.nodesTile(cluster), c.toleranceTile(cluster), backup, alertsTile]
        // Two slow parts share one run of the checks.
        var report: DoctorResponse?
        let checks = try c.slow("doctor") {
            let result = try c.run(\.doctor)
            report = result
            return doctorCard(result)
        }
        let attention = c.slow("attention") { checksNotice(report?.findings ?? []) }
        let charts = try c.slow("charts") { chartCards(try c.run(\.historyShow)) }
        let steps = c.slow("steps") { firstSteps }
        // Both containers always exist, so that a live update finds the slow parts in their places.
        let above: HTML = alerts.isEmpty ? "" : alertsCard
        let below: HTML = alerts.isEmpty ? alertsCard : ""
        return """
            \(c.header(c.t("Overview")))
            <div id="health">\(health)</div>\(attention)\(c.stats(tiles))<div>\(above)</div>\
            \(steps)\(charts)<div>\(below)</div><div id="checks">\(checks)</div>
            """
    }

    // MARK: First steps

    /// The steps of a rollout, until an ordinary user has signed in.
    private var firstSteps: HTML {
        // The overview must also work while the accounts are unavailable.
        guard c.can(\.userInvite), let status = try? c.run(\.rolloutStatus), !status.usersSignedIn
        else { return "" }
        func step(_ title: String, _ text: String, isDone: Bool, _ buttons: [HTML]) -> HTML {
            let end = isDone ? c.badge(c.t("Done"), .good) : c.buttons(buttons)
            return "<li><div><div class=\"title\">\(title)</div>\(c.hint(text))</div>\(end)</li>"
        }
        let steps = [
            step(
                c.t("Add your users"),
                c.t("Import users and their groups from a CSV file, or invite them one by one."),
                isDone: status.usersAdded,
                [c.button(.importUsers), c.button(.inviteUser)]
            ),
            step(
                c.t("Create rooms and link groups"),
                c.t("The members of a group join its rooms automatically."),
                isDone: status.groupsLinked,
                [c.button(.createRoom), c.linkButton(c.t("Groups"), c.url("users/groups"))]
            ),
            step(
                c.t("Open the chat"),
                c.t("Users sign in to \(c.serverName) with a Matrix app such as Element."),
                isDone: false,
                [c.button(.emailSignInLinks), c.button(.signInLinks)]
            ),
        ]
        return c.card(c.t("First steps"), c.items(steps))
    }

    // MARK: Health

    private var health: HTML {
        if let problem = c.clusterProblem(cluster) { return problem }
        let count = alerts.count
        guard count == 0 else {
            let text = c.t(
                "All nodes are running, but 1 alert is open.",
                plural: "All nodes are running, but \(count) alerts are open.",
                count: count
            )
            return c.notice(alertTone, text)
        }
        let text = c.t("All nodes are running, and there are no open alerts.")
        return c.notice(.good, text)
    }

    private var alertTone: Tone {
        alerts.isEmpty ? .good : alerts.contains { $0.isCritical } ? .bad : .warning
    }

    private var alertsTile: HTML {
        let (critical, silenced) = (
            alerts.count { $0.isCritical }, alerts.count { $0.silencedUntil != nil }
        )
        let note =
            alerts.isEmpty
            ? c.t("No alerts are open")
            : c.t("\(critical) critical, \(silenced) silenced")
        return c.stat(c.openAlertsTitle, c.number(alerts.count), note, tone: alertTone)
    }

    private var alertsCard: HTML {
        let all = c.link(c.t("All alerts"), c.url("alerts"))
        let shown = Array(alerts.prefix(Self.alertsMax))
        return c.card(c.openAlertsTitle, actions: [all], c.openAlerts(shown, isDetailed: false))
    }

    // MARK: Checks

    /// Returns a link to the checks that have not passed, or nothing if there are none.
    private func checksNotice(_ findings: [DoctorResponse.Finding]) -> HTML {
        let count = findings.count
        guard count > 0 else { return "" }
        let text = c.t(
            "1 installation check needs attention",
            plural: "\(count) installation checks need attention",
            count: count
        )
        let isCritical = findings.contains { $0.severity == .critical }
        let tone: Tone = isCritical ? .bad : .warning
        return """
            <div class="notice \(tone.rawValue)">\(tone.icon.html)\
            <div><p><strong>\(c.link(text, "#checks"))</strong></p></div></div>
            """
    }

    private func doctorCard(_ report: DoctorResponse) -> HTML {
        let findings = report.findings.map { finding -> HTML in
            """
            <li><div><p>\(c.severityBadge(isCritical: finding.severity == .critical))\
            \(c.message(finding.evidence))</p>\
            <p class="hint">\(c.t("Fix:")) \(c.message(finding.fix))</p></div></li>
            """
        }
        let (passed, skipped) = (report.passed.count, report.skipped.count)
        let (total, node) = (passed + skipped + findings.count, report.node ?? "")
        var subtitle = c.t("\(passed) of \(total) checks passed on \(node).")
        if skipped > 0 {
            subtitle += c.t(" \(skipped) could not run.")
        }
        let rest = Array(findings.dropFirst(Self.findingsMax))
        let label = c.t("\(rest.count) more")
        let more: HTML = rest.isEmpty ? "" : c.disclosure(label, c.items(rest))
        let body: HTML =
            findings.isEmpty
            ? c.empty(c.t("No problems found"), icon: .good)
            : "\(c.items(Array(findings.prefix(Self.findingsMax))))\(more)\(c.englishOnlyHint)"
        return c.card(
            c.t("Installation checks"),
            subtitle,
            actions: [c.link(guide: "Checks")],
            body
        )
    }

    // MARK: Charts

    private func chartCards(_ history: HistoryResponse) -> HTML {
        let (now, step) = (Int64(clamping: c.now.milliseconds), history.bucketSeconds * 1_000)
        // A new server shows a shorter period, so that its few points are readable.
        let age = now - (history.buckets.first?.startsAt ?? now)
        let hours = [Int64(1), 4, 12].first { $0 * 3_600_000 >= age } ?? 24
        // The period ends at a round time, which makes all labels of the axis round.
        let unit = hours == 1 ? step : 1_800_000
        let end = (now / unit + 1) * unit
        let period = (end - hours * 3_600_000)...end
        let subtitle = c.t(
            "Last hour",
            plural: "Last \(hours) hours",
            count: Int(hours)
        )
        func series(_ name: String, _ value: (HistoryResponse.Bucket) -> Double?) -> Chart.Series {
            var points: [(time: Int64, value: Double)] = []
            for bucket in history.buckets {
                if let number = value(bucket) { points.append((bucket.startsAt, number)) }
            }
            return Chart.Series(name: name, points: points)
        }
        func card(_ title: String, _ lines: [Chart.Series]) -> HTML {
            guard let peak = lines.flatMap(\.points).map(\.value).max() else {
                let text = c.t("No data yet")
                return c.card(title, subtitle, c.empty(text))
            }
            let highest = c.t("Highest value")
            let description = "\(title). \(subtitle). \(highest): \(c.decimal(peak))"
            let chart = Chart(series: lines, period: period, stepMilliseconds: step)
            return c.card(title, subtitle, chart.html(c, description: description))
        }
        let per = c.duration(step)
        let messages = series(c.t("Sent per \(per)")) {
            Double($0.messages)
        }
        let users = series(c.t("Users per \(per)")) {
            Double($0.activeUsers)
        }
        let median = series(c.t("Median")) { $0.latencyP50Ms }
        let slowest = series(c.t("Slowest 1%")) { $0.latencyP99Ms }
        return c.columns([
            card(c.t("Messages"), [messages]),
            card(c.t("Active users"), [users]),
            card(c.t("Response time (ms)"), [median, slowest]),
        ])
    }
}
