import AdminDefinitions
import AdminProtocol
import Homeserver
import WebUI

extension ConsolePage {
    /// The open, silenced and resolved alerts, and the notification channels.
    static let alerts = ConsolePage(
        "alerts",
        Text("Alerts", "Alarme", "告警"),
        icon: .alerts,
        isLive: true,
        isAllowed: { $0.can(\.alertList) },
        render: { c in
            let list = try c.run(\.alertList)
            let subtitle = c.t(
                "An alert closes by itself when its cause is gone.",
                "Ein Alarm endet von selbst, wenn seine Ursache behoben ist.",
                "问题消除后，告警会自动解除。"
            )
            return """
                \(c.header(c.t("Alerts", "Alarme", "告警"), subtitle))
                \(c.card(c.openAlertsTitle, c.openAlerts(list.alerts, isDetailed: true)))
                \(c.columns([c.silencesCard(list.silences), c.channelsCard(list.channels)]))
                \(c.resolvedCard(list.resolved))
                """
        }
    )
}

extension ConsoleAction {
    static let silenceAlert = ConsoleAction(
        "alerts/silence",
        Text("Silence alert", "Alarm stummschalten", "静默告警"),
        command: \.alertSilence
    ) { c in
        let name = c.alertName(try c.required("kind"), c["target"])
        let durations: [(value: String, label: String)] = [
            ("1h", c.t("1 hour", "1 Stunde", "1 小时")), ("8h", c.t("8 hours", "8 Stunden", "8 小时")),
            ("1d", c.t("1 day", "1 Tag", "1 天")), ("7d", c.t("7 days", "7 Tage", "7 天")),
        ]
        return ActionForm(
            summary: c.t(
                "No notifications will be sent for the alert “\(name)”. The alert stays visible in the console.",
                "Für den Alarm „\(name)“ werden keine Benachrichtigungen gesendet. Der Alarm bleibt in der Konsole sichtbar.",
                "将不再为告警“\(name)”发送通知。该告警仍会显示在控制台中。"
            ),
            fields: [c.selectField("duration", c.t("Duration", "Dauer", "时长"), durations)]
        )
    } perform: { c in
        let request = AlertSilenceRequest(
            kind: try c.required("kind"),
            target: c["target"],
            duration: try c.required("duration")
        )
        let end = c.time(try c.run(\.alertSilence, request).silencedUntil ?? 0)
        let name = c.alertName(request.kind, request.target)
        return .done(
            c.t(
                "“\(name)” is silenced until \(end).",
                "„\(name)“ ist bis \(end) stummgeschaltet.",
                "“\(name)”已静默至 \(end)。"
            )
        )
    }

    static let unsilenceAlert = ConsoleAction(
        "alerts/unsilence",
        Text("End silence", "Stummschaltung beenden", "取消静默"),
        command: \.alertUnsilence
    ) { c in
        let name = c.alertName(try c.required("kind"), c["target"])
        return ActionForm(
            summary: c.t(
                "Notifications for the alert “\(name)” will be sent again.",
                "Für den Alarm „\(name)“ werden wieder Benachrichtigungen gesendet.",
                "将恢复发送告警“\(name)”的通知。"
            )
        )
    } perform: { c in
        let request = AlertUnsilenceRequest(kind: try c.required("kind"), target: c["target"])
        try c.run(\.alertUnsilence, request)
        return .done(c.t("The silence has ended.", "Die Stummschaltung ist beendet.", "已取消静默。"))
    }
}

extension AlertResponse {
    var isCritical: Bool { severity == "critical" }
}

extension ConsoleContext {
    var openAlertsTitle: String { t("Open alerts", "Offene Alarme", "未解决的告警") }

    func severityBadge(isCritical: Bool) -> HTML {
        isCritical
            ? badge(t("Critical", "Kritisch", "严重"), .bad)
            : badge(t("Warning", "Warnung", "警告"), .warning)
    }

    /// Returns the list of open alerts.
    ///
    /// - Parameter isDetailed: Whether to add the remedies and the buttons.
    func openAlerts(_ alerts: [AlertResponse], isDetailed: Bool) -> HTML {
        guard !alerts.isEmpty else {
            let note = t(
                "Warbler watches nodes, disks, backups, certificates and sign-ins.",
                "Warbler überwacht Knoten, Festplatten, Backups, Zertifikate und Anmeldungen.",
                "Warbler 会监控节点、磁盘、备份、证书和登录。"
            )
            return empty(t("No open alerts", "Keine offenen Alarme", "没有未解决的告警"), note, icon: .good)
        }
        let rows = alerts.map { alert -> HTML in
            let start = time(alert.startedAt)
            var status = t("Since \(start)", "Seit \(start)", "开始于 \(start)")
            if let end = alert.silencedUntil.map({ time($0) }) {
                status += " · " + t("Silenced until \(end)", "Stumm bis \(end)", "静默至 \(end)")
            }
            // The evidence of a detection names its kind, so the heading needs no ID.
            let target = AlertKind(rawValue: alert.kind) == .detection ? nil : alert.target
            let remedy: HTML = "<p>\(t("Fix:", "Abhilfe:", "解决方法：")) \(fix(for: alert))</p>"
            return """
                <li><div><p>\(severityBadge(isCritical: alert.isCritical))\
                <strong>\(alertName(alert.kind, target))</strong></p>\
                <p>\(message(alert.evidence))</p>\(isDetailed ? remedy : "")\(hint(status))</div>\
                \(buttons([pageButton(alert), isDetailed ? silenceButton(alert) : ""]))</li>
                """
        }
        return "\(items(rows))\(englishOnlyHint)"
    }

    /// Returns the remedy of an alert. It refers to a page of the console if one offers more than
    /// the general command.
    private func fix(for alert: AlertResponse) -> HTML {
        let text: String
        switch AlertKind(rawValue: alert.kind) {
        case .detection where can(\.detectionList):
            text = t(
                "Select Review to see the account and the evidence.",
                "Wählen Sie „Prüfen“, um das Konto und die Belege zu sehen.",
                "选择“查看”以了解相关账户和证据。"
            )
        case .nodeDown where can(\.clusterRemove):
            text = t(
                "Start the node or repair its network. If it is permanently lost, remove it on the Cluster page.",
                "Starten Sie den Knoten oder reparieren Sie sein Netzwerk. Ist er dauerhaft verloren, entfernen Sie ihn auf der Seite „Cluster“.",
                "请启动该节点或修复其网络。如果该节点已永久丢失，请在“集群”页面将其移除。"
            )
        case .drillFailed where can(\.backupStatus):
            text = t(
                "Follow the steps at the top of the Backups page.",
                "Folgen Sie den Schritten oben auf der Seite „Backups“.",
                "请按照“备份”页面顶部的步骤操作。"
            )
        default: return message(alert.remedy)
        }
        return "\(text)"
    }

    private func maySilence(_ kind: String) -> Bool {
        AlertKind(rawValue: kind) != .detection || can(AccessAction.manageSecurity)
    }

    /// Returns a link to the page that shows the cause of an alert, if the user may see that page.
    private func pageButton(_ alert: AlertResponse) -> HTML {
        guard let kind = AlertKind(rawValue: alert.kind) else { return "" }
        switch kind {
        case .detection:
            guard can(\.detectionList) else { return "" }
            return linkButton(t("Review", "Prüfen", "查看"), url("security"))
        case .nodeDown, .quorumLost, .diskFilling, .clockSkew, .upgradeUnfinished:
            guard can(\.clusterStatus) else { return "" }
            return linkButton(t("View cluster", "Cluster anzeigen", "查看集群"), url("cluster"))
        case .backupMissing, .backupStale, .drillFailed:
            guard can(\.backupStatus) else { return "" }
            return linkButton(t("View backups", "Backups anzeigen", "查看备份"), url("backups"))
        case .integrationFailing:
            guard can(\.integrationList) else { return "" }
            return linkButton(
                t("View integrations", "Integrationen ansehen", "查看集成"),
                url("integrations")
            )
        case .certificateExpiring, .auditDivergence, .test:
            return ""
        }
    }

    private func silenceButton(_ alert: AlertResponse) -> HTML {
        guard alert.silencedUntil == nil, maySilence(alert.kind) else { return "" }
        let label = t("Silence", "Stummschalten", "静默")
        return button(.silenceAlert, ["kind": alert.kind, "target": alert.target], label: label)
    }

    fileprivate func alertName(_ kind: String, _ target: String?) -> String {
        let name =
            switch AlertKind(rawValue: kind) {
            case .nodeDown: t("Node down", "Knoten ausgefallen", "节点离线")
            case .quorumLost: t("Quorum lost", "Quorum verloren", "未达到法定节点数")
            case .diskFilling: t("Disk filling up", "Festplatte wird voll", "磁盘即将写满")
            case .backupMissing: t("No backup", "Kein Backup", "没有备份")
            case .backupStale: t("Backup out of date", "Backup veraltet", "备份已过时")
            case .drillFailed:
                t("Restore drill failed", "Wiederherstellungstest fehlgeschlagen", "恢复演练失败")
            case .certificateExpiring: t("Certificate expiring", "Zertifikat läuft ab", "证书即将过期")
            case .clockSkew: t("Clock out of sync", "Uhr weicht ab", "时钟不同步")
            case .auditDivergence: t("Audit logs differ", "Audit-Logs weichen ab", "审计日志不一致")
            case .upgradeUnfinished: t("Upgrade unfinished", "Upgrade nicht abgeschlossen", "升级未完成")
            case .integrationFailing: t("Integration failing", "Integration gestört", "集成故障")
            case .detection: t("Suspicious activity", "Verdächtige Aktivität", "可疑活动")
            case .test: t("Test alert", "Testalarm", "测试告警")
            case nil: kind
            }
        guard let target else { return name }
        return AlertKind(rawValue: kind) == .detection
            ? "\(name) (ID \(target))" : "\(name): \(target)"
    }

    fileprivate func silencesCard(_ silences: [AlertSilenceResponse]) -> HTML {
        let rows = silences.map { silence -> HTML in
            let end = time(silence.silencedUntil ?? 0)
            let undo = button(.unsilenceAlert, ["kind": silence.kind, "target": silence.target])
            return """
                <li><div><strong>\(alertName(silence.kind, silence.target))</strong>\
                \(hint(t("Until \(end)", "Bis \(end)", "至 \(end)")))</div>\
                \(maySilence(silence.kind) ? undo : "")</li>
                """
        }
        let none = empty(t("Nothing is silenced", "Nichts ist stummgeschaltet", "没有静默的告警"))
        return card(
            t("Silences", "Stummschaltungen", "静默"),
            t(
                "A silenced alert sends no notifications.",
                "Ein stummgeschalteter Alarm sendet keine Benachrichtigungen.",
                "已静默的告警不会发送通知。"
            ),
            rows.isEmpty ? none : items(rows)
        )
    }

    fileprivate func channelsCard(_ channels: [AlertListResponse.Channel]) -> HTML {
        let rows = channels.map { channel -> HTML in
            let isRoom = channel.name == "room"
            let name = isRoom ? t("Matrix room", "Matrix-Raum", "Matrix 房间") : "Webhook"
            let setting = code(isRoom ? "alerts.room_members" : "alerts.webhook_url")
            var state = badge(t("Active", "Aktiv", "已启用"), .good)
            var note: HTML = "\(t("Setting:", "Einstellung:", "设置项：")) \(setting)"
            if !channel.configured {
                state = badge(t("Not set up", "Nicht eingerichtet", "未配置"))
            } else if let error = channel.error {
                state = badge(t("Delivery fails", "Zustellung schlägt fehl", "发送失败"), .bad)
                note = message(error)
            }
            return
                "<li><div><strong>\(name)</strong><p class=\"hint\">\(note)</p></div>\(state)</li>"
        }
        return card(
            t("Notifications", "Benachrichtigungen", "通知"),
            t("Where alerts are sent.", "Wohin Alarme gesendet werden.", "告警的发送渠道。"),
            items(rows)
        )
    }

    fileprivate func resolvedCard(_ alerts: [AlertResponse]) -> HTML {
        let headings = [
            t("Alert", "Alarm", "告警"), t("Started", "Beginn", "开始时间"),
            t("Duration", "Dauer", "持续时间"),
        ]
        let rows = alerts.map { alert -> [HTML] in
            let length = duration((alert.resolvedAt ?? alert.startedAt) - alert.startedAt)
            return [
                "<span class=\"long\">\(alertName(alert.kind, alert.target))</span>",
                "\(time(alert.startedAt))", "\(length)",
            ]
        }
        let none = empty(t("No resolved alerts", "Keine beendeten Alarme", "没有已解决的告警"))
        let title = t("Recently resolved", "Kürzlich beendet", "最近已解决")
        return card(title, table(headings, rows, empty: none))
    }
}
