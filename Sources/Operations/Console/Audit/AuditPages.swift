import AdminProtocol
import Localization
import WebUI

/// The list of audit entries with the log's verification status, and the page of one entry.
extension ConsolePage {
    static let audit = ConsolePage(
        "audit",
        Text("Audit log"),
        guide: "AuditLog#search-the-audit-log",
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
                c.t("Time"), c.t("Action"),
                c.t("By"), c.t("Affects"),
                c.t("Result"),
            ],
            rows,
            empty: c.noMatches(hasMore: page.next != nil)
        )
        let header = c.header(
            c.t("Audit log"),
            c.t("A tamper-evident record of sign-ins, account changes and administrative actions.")
        )
        let list = c.card(
            c.t("Entries"),
            "\(c.auditFilters)<div class=\"audit\">\(table)</div>\(c.cursorPager(next: page.next.map { String($0) }))"
        )
        return "\(header)\(c.verification(try c.run(\.auditStatus), cluster))\(list)"
    }

    static let auditEntry = ConsolePage(
        "audit/show",
        Text("Audit entry"),
        guide: "AuditLog#search-the-audit-log",
        isAllowed: { $0.can(\.auditShow) }
    ) { c in
        guard let number = Int64(try c.required("entry")) else {
            throw AdminFailure.missingArgument("entry")
        }
        let response = try c.run(\.auditShow, AuditShowRequest(entry: number))
        let entry = AuditEntryView(c: c, entry: response, cluster: try c.quickClusterStatus())
        let signature =
            try c.run(\.auditStatus).lastSignedEntry >= number
            ? c.badge(c.t("Signed"), .good)
            : c.badge(
                c.t("Not yet signed")
            )
        let header = c.header(
            c.label(ofAction: response.action),
            c.t("Entry \(number)"),
            parent: (c.t("Audit log"), c.url("audit"))
        )
        let overview = c.facts([
            (c.t("Time"), entry.time),
            (c.t("By"), entry.actor),
            (c.t("Affects"), entry.subject),
            (c.t("Result"), entry.outcome),
            (c.t("Signature"), signature),
        ])
        let cards = [
            c.card(c.t("Summary"), overview),
            c.card(c.t("Details"), entry.details),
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
            since: startOfDay("since"),
            until: startOfDay("until"),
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
            ("", t("All actions")),
            ("login", t("Sign-ins")),
            ("account", t("Changes by users")),
            ("user", t("User management")),
            ("invitation", t("Invitations")),
            ("role", t("Roles")),
            ("approval", t("Approvals")),
            ("access", t("IP rules")),
            ("detection", t("Detections")),
            ("token", t("Tokens")),
            ("integration", t("Integrations")),
            ("appservice", t("Application services")),
            ("webhook", t("Webhooks")),
            ("assistant", t("Assistants")),
            ("agent", t("Agents")),
            ("media", t("Files")),
            ("hold", t("Legal holds")),
            ("keys", t("Keys")), ("backup", t("Backups")),
            ("cluster", t("Cluster")),
            ("config", t("Settings")),
        ]
        return filterForm(
            [
                textField(
                    "user",
                    t("By or affecting user")
                ),
                selectField("action", t("Action"), groups),
                textField("since", t("From date"), type: "date"),
                textField("until", t("Before date"), type: "date"),
                checkbox("reads", t("Include read-only actions")),
            ],
            button: t("Filter")
        )
    }

    /// Returns the tiles that show how well the log is protected against tampering.
    fileprivate func verification(
        _ status: AuditStatusResponse,
        _ cluster: ClusterStatusResponse
    ) -> HTML {
        let (signed, total) = (number(status.lastSignedEntry), number(status.entries))
        let signatures = stat(
            t("Signed entries"),
            t("\(signed) of \(total)"),
            t("The server signs new entries every minute")
        )
        return stats([copies(cluster), signatures, forwarding(status.syslog)])
    }

    /// Returns the tile that shows whether the nodes' copies of the log are identical.
    private func copies(_ cluster: ClusterStatusResponse) -> HTML {
        let label = t("Verification")
        if let result = cluster.auditVerification, !result.diverged {
            let (matching, total) = (result.matchingNodes, result.totalNodes)
            let note = t("Identical on \(matching) of \(total) nodes")
            return stat(label, t("Verified"), note, tone: .good)
        }
        guard cluster.auditVerification == nil else {
            let state = cluster.auditLog
            return stat(label, t("Copies differ"), state, tone: .bad)
        }
        return stat(
            label,
            t("Not yet verified"),
            t("The nodes compare their copies regularly")
        )
    }

    private func forwarding(_ syslog: SyslogStatus?) -> HTML {
        let label = t("External copy")
        guard let syslog else {
            return stat(
                label,
                t("Not set up", context: "audit"),
                t("No syslog receiver is configured")
            )
        }
        if let error = syslog.error {
            return stat(
                label,
                t("Failing"),
                "\(syslog.receiver): \(error)",
                tone: .bad
            )
        }
        let count = number(syslog.lastDeliveredEntry)
        return stat(
            label,
            t("\(count) sent"),
            syslog.receiver,
            tone: .good
        )
    }
}
