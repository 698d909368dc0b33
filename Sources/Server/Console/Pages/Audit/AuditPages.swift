import AdminDefinitions
import AdminProtocol
import WebUI

/// The list of audit entries with the log's verification status, and the page of one entry.
extension ConsolePage {
    static let audit = ConsolePage(
        "audit",
        Text("Audit log", "Audit-Log", "审计日志"),
        icon: .audit,
        isAllowed: { $0.can(\.auditList) }
    ) { c in
        let (page, cluster) = (try c.auditPage(), try c.quickClusterStatus())
        let rows = page.entries.map { response -> [HTML] in
            let entry = AuditEntryView(c: c, entry: response, cluster: cluster)
            let address = c.url("audit/show", ["entry": String(response.number)])
            let link = c.link(c.label(ofAction: response.action), address)
            let qualifier: String = entry.qualifier.map { " (\($0))" } ?? ""
            return [
                entry.time, c.titled("\(link)\(qualifier)", entry.summary),
                entry.actor, c.titled(entry.subject), entry.outcome,
            ]
        }
        let table = c.table(
            [
                c.t("Time", "Zeit", "时间"), c.t("Action", "Aktion", "操作"),
                c.t("By", "Von", "操作者"), c.t("Affects", "Betrifft", "对象"),
                c.t("Result", "Ergebnis", "结果"),
            ],
            rows,
            empty: c.noMatches(hasMore: page.next != nil)
        )
        let header = c.header(
            c.t("Audit log", "Audit-Log", "审计日志"),
            c.t(
                "A tamper-evident record of sign-ins, account changes and administrative actions.",
                "Ein Protokoll von Anmeldungen, Kontoänderungen und Verwaltungsaktionen, in dem Manipulationen erkennbar sind.",
                "登录、账户变更和管理操作的防篡改记录。"
            )
        )
        let list = c.card(
            c.t("Entries", "Einträge", "记录"),
            "\(c.auditFilters)<div class=\"audit\">\(table)</div>\(c.cursorPager(next: page.next.map { String($0) }))"
        )
        return "\(header)\(c.verification(try c.run(\.auditStatus), cluster))\(list)"
    }

    static let auditEntry = ConsolePage(
        "audit/show",
        Text("Audit entry", "Audit-Eintrag", "审计记录"),
        isAllowed: { $0.can(\.auditShow) }
    ) { c in
        guard let number = Int64(try c.required("entry")) else {
            throw AdminFailure.missingArgument("entry")
        }
        let response = try c.run(\.auditShow, AuditShowRequest(entry: number))
        let entry = AuditEntryView(c: c, entry: response, cluster: try c.quickClusterStatus())
        let signature =
            try c.run(\.auditStatus).lastSignedEntry >= number
            ? c.badge(c.t("Signed", "Signiert", "已签名"), .good)
            : c.badge(
                c.t("Not yet signed", "Noch nicht signiert", "尚未签名")
            )
        let header = c.header(
            c.label(ofAction: response.action),
            c.t("Entry \(number)", "Eintrag \(number)", "第 \(number) 条记录"),
            parent: (c.t("Audit log", "Audit-Log", "审计日志"), c.url("audit"))
        )
        let overview = c.facts([
            (c.t("Time", "Zeit", "时间"), entry.time),
            (c.t("By", "Von", "操作者"), entry.actor),
            (c.t("Affects", "Betrifft", "对象"), entry.subject),
            (c.t("Result", "Ergebnis", "结果"), entry.outcome),
            (c.t("Signature", "Signatur", "签名"), signature),
        ])
        let cards = [
            c.card(c.t("Summary", "Übersicht", "摘要"), overview),
            c.card(c.t("Details", "Details", "详情"), entry.details),
        ]
        return "\(header)\(c.columns(cards))"
    }
}

extension ConsoleContext {
    /// Returns one page of the entries that match the filters, newest first.
    ///
    /// Most pages of the console add entries themselves. Successful reads would bury the changes,
    /// so they appear only on request.
    fileprivate func auditPage() throws -> (entries: [AuditEntryResponse], next: Int64?) {
        let (size, showsReads) = (Self.rowsPerPage, isChecked("reads"))
        let request = AuditListRequest(
            user: self["user"],
            action: self["action"],
            since: self["since"],
            until: self["until"],
            before: self["after"].flatMap { Int64($0) },
            count: showsReads ? size : 20 * size
        )
        let found = try run(\.auditList, request)
        let wanted = found.entries.reversed().filter { entry in
            showsReads || CommandRule.all[entry.action]?.audit != .read
                || entry.outcome == "denied" || entry.outcome == "failed"
        }
        let shown = Array(wanted.prefix(Int(size)))
        return (shown, wanted.count > size ? shown.last?.number : found.nextBefore)
    }

    fileprivate var auditFilters: HTML {
        let groups = [
            ("", t("All actions", "Alle Aktionen", "所有操作")),
            ("login", t("Sign-ins", "Anmeldungen", "登录")),
            ("account", t("Changes by users", "Änderungen durch Benutzer", "用户自行更改")),
            ("user", t("User management", "Benutzerverwaltung", "用户管理")),
            ("invitation", t("Invitations", "Einladungen", "邀请")),
            ("role", t("Roles", "Rollen", "角色")),
            ("approval", t("Approvals", "Genehmigungen", "审批")),
            ("access", t("IP rules", "IP-Regeln", "IP 规则")),
            ("detection", t("Detections", "Erkennungen", "异常检测")),
            ("token", t("Tokens", "Token", "令牌")),
            ("integration", t("Integrations", "Integrationen", "集成")),
            ("appservice", t("Application services", "Anwendungsdienste", "应用服务")),
            ("webhook", t("Webhooks", "Webhooks", "Webhook")),
            ("assistant", t("Assistants", "Assistenten", "助手")),
            ("agent", t("Agents", "Agenten", "智能体")),
            ("media", t("Files", "Dateien", "文件")),
            ("hold", t("Legal holds", "Löschsperren", "法律保留")),
            ("keys", t("Keys", "Schlüssel", "密钥")), ("backup", t("Backups", "Backups", "备份")),
            ("cluster", t("Cluster", "Cluster", "集群")),
            ("config", t("Settings", "Einstellungen", "设置")),
        ]
        return filterForm(
            [
                textField(
                    "user",
                    t("By or affecting user", "Von oder betrifft Benutzer", "操作者或相关用户")
                ),
                selectField("action", t("Action", "Aktion", "操作"), groups),
                textField("since", t("From (UTC)", "Ab (UTC)", "起始日期（UTC）"), type: "date"),
                textField("until", t("Before (UTC)", "Vor (UTC)", "早于（UTC）"), type: "date"),
                checkbox("reads", t("Include read-only actions", "Auch Lesezugriffe", "包含只读操作")),
            ],
            button: t("Filter", "Filtern", "筛选")
        )
    }

    /// Returns the tiles that show how well the log is protected against tampering.
    fileprivate func verification(
        _ status: AuditStatusResponse,
        _ cluster: ClusterStatusResponse
    ) -> HTML {
        let (signed, total) = (number(status.lastSignedEntry), number(status.entries))
        let signatures = stat(
            t("Signed entries", "Signierte Einträge", "已签名的记录"),
            t("\(signed) of \(total)", "\(signed) von \(total)", "\(signed) / \(total)"),
            t(
                "The server signs new entries every minute",
                "Der Server signiert neue Einträge jede Minute",
                "服务器每分钟为新记录签名"
            )
        )
        return stats([copies(cluster), signatures, forwarding(status.syslog)])
    }

    /// Returns the tile that shows whether the nodes' copies of the log are identical.
    private func copies(_ cluster: ClusterStatusResponse) -> HTML {
        let label = t("Verification", "Prüfung", "校验")
        if let result = cluster.auditVerification, !result.diverged {
            let (matching, total) = (result.matchingNodes, result.totalNodes)
            let note = t(
                "Identical on \(matching) of \(total) nodes",
                "Identisch auf \(matching) von \(total) Knoten",
                "\(total) 个节点中有 \(matching) 个一致"
            )
            return stat(label, t("Verified", "Geprüft", "已通过"), note, tone: .good)
        }
        guard cluster.auditVerification == nil else {
            let state = cluster.auditLog
            return stat(label, t("Copies differ", "Kopien weichen ab", "副本不一致"), state, tone: .bad)
        }
        return stat(
            label,
            t("Not yet verified", "Noch nicht geprüft", "尚未校验"),
            t(
                "The nodes compare their copies regularly",
                "Die Knoten vergleichen ihre Kopien regelmäßig",
                "各节点会定期比对副本"
            )
        )
    }

    private func forwarding(_ syslog: SyslogStatus?) -> HTML {
        let label = t("External copy", "Externe Kopie", "外部副本")
        guard let syslog else {
            return stat(
                label,
                t("Not set up", "Nicht eingerichtet", "未设置"),
                t(
                    "No syslog receiver is configured",
                    "Kein Syslog-Empfänger konfiguriert",
                    "未配置 syslog 接收端"
                )
            )
        }
        if let error = syslog.error {
            return stat(
                label,
                t("Failing", "Gestört", "发送失败"),
                "\(syslog.receiver): \(error)",
                tone: .bad
            )
        }
        let count = number(syslog.lastDeliveredEntry)
        return stat(
            label,
            t("\(count) sent", "\(count) gesendet", "已发送 \(count) 条"),
            syslog.receiver,
            tone: .good
        )
    }
}
