import AdminDefinitions
import WebUI

extension ConsolePage {
    /// The integrations with their rights, owner, health and backlog.
    static let integrations = ConsolePage(
        "integrations",
        Text("Integrations", "Integrationen", "集成"),
        icon: .integrations,
        isAllowed: { $0.can(\.integrationList) }
    ) { c in
        let list = try c.run(\.integrationList)
        let header = c.header(
            c.t("Integrations", "Integrationen", "集成"),
            c.t(
                "Webhooks and assistants do not work in end-to-end encrypted rooms.",
                "Webhooks und Assistenten funktionieren nicht in Ende-zu-Ende-verschlüsselten Räumen.",
                "Webhook 和助手无法在端到端加密的房间中使用。"
            ),
            actions: [c.button(list.agentsStopped ? .resumeAgents : .stopAgents)]
        )
        let stop: HTML = list.agentsStopped ? c.notice(.warning, c.agentsAreStopped) : ""
        let cards: HTML =
            list.integrations.isEmpty
            ? c.firstIntegration
            : HTML(joining: list.integrations.map { c.card(of: $0) } + [c.englishOnlyHint])
        return "\(header)\(stop)\(cards)\(c.card(of: list.grants))"
    }
}

extension ConsoleContext {
    var agentsAreStopped: String {
        t(
            "All agents are stopped. No assistant or connected agent works until an administrator resumes them.",
            "Alle Agenten sind gestoppt. Assistenten und verbundene Agenten arbeiten erst wieder, wenn ein Administrator sie fortsetzt.",
            "所有智能体均已停止。在管理员恢复之前，助手和已连接的智能体均不会运行。"
        )
    }

    /// The placeholder of an empty list, with the commands that add an integration.
    fileprivate var firstIntegration: HTML {
        let examples: [HTML] = [
            hint(
                t(
                    "Let a monitoring system or another program post to a room:",
                    "Ein Monitoring-System oder ein anderes Programm in einen Raum schreiben lassen:",
                    "让监控系统或其他程序向房间发送消息："
                )
            ),
            command("warbler webhook add NAME --room ROOM"),
            hint(
                t(
                    "Send the messages of a room to another system:",
                    "Die Nachrichten eines Raums an ein anderes System senden:",
                    "将房间的消息发送到其他系统："
                )
            ),
            command("warbler webhook add NAME --room ROOM --url URL"),
            hint(
                t(
                    "Answer questions with a language model:",
                    "Fragen mit einem Sprachmodell beantworten:",
                    "使用语言模型回答问题："
                )
            ),
            command("warbler assistant add NAME --url URL --model MODEL"),
            hint(
                t(
                    "Connect another chat network through a bridge:",
                    "Ein anderes Chat-Netzwerk über eine Bridge anbinden:",
                    "通过桥接连接其他聊天网络："
                )
            ),
            command("warbler appservice add FILE"),
        ]
        return card(
            t("No integrations", "Keine Integrationen", "没有集成"),
            t(
                "An owner or an administrator can add one on the command line.",
                "Ein Eigentümer oder Administrator kann eine Integration auf der Befehlszeile hinzufügen.",
                "所有者或管理员可以通过命令行添加集成。"
            ),
            HTML(joining: examples)
        )
    }

    fileprivate func card(of integration: IntegrationResponse) -> HTML {
        let rights = integration.rights.map { right -> HTML in "<div>\(message(right))</div>" }
        let owner = integration.owner
        var rows: [(String, HTML)] = [
            (statusLabel, state(of: integration)),
            (t("Health", "Zustand", "运行状况"), health(of: integration)),
        ]
        if let backlog = integration.backlog {
            rows.append((t("Backlog", "Rückstand", "积压事件"), "\(number(backlog))"))
        }
        rows += [
            (t("Rights", "Rechte", "权限"), HTML(joining: rights)),
            (t("Bot account", "Bot-Konto", "机器人账户"), userLink(integration.account)),
            (
                t("Owner", "Verantwortlich", "负责人"),
                owner.hasPrefix("@") ? userLink(owner) : "\(commandLineLabel) (\(owner))"
            ),
            (createdLabel, "\(time(integration.createdAt))"),
        ]
        let name: KeyValuePairs<String, String?> = ["name": integration.name]
        let toggle =
            integration.state == "paused"
            ? button(.resumeIntegration, name, label: t("Resume", "Fortsetzen", "恢复"))
            : button(.pauseIntegration, name, label: t("Pause", "Pausieren", "暂停"))
        let remove = button(.removeIntegration, name, label: t("Remove", "Entfernen", "移除"))
        let content = card(
            integration.name,
            kind(of: integration),
            actions: [toggle, remove],
            facts(rows)
        )
        var cards = [content]
        if let events = integration.failingEvents {
            let title = t("Failing events", "Fehlgeschlagene Ereignisse", "失败的事件")
            cards.append(
                card(
                    title,
                    integration.name,
                    actions: [button(.skipEvents, name)],
                    table(of: events)
                )
            )
        }
        if let count = integration.setAside, let events = integration.setAsideEvents {
            let title = t("Events set aside", "Zurückgestellte Ereignisse", "已搁置的事件")
            let actions = [button(.resendEvents, name), button(.discardEvents, name)]
            cards.append(
                card(
                    "\(title) (\(number(count)))",
                    integration.name,
                    actions: actions,
                    table(of: events)
                )
            )
        }
        return "<div class=\"long\">\(HTML(joining: cards))</div>"
    }

    private func table(of events: [FailedEventResponse]) -> HTML {
        let headings = [
            t("Event and room", "Ereignis und Raum", "事件和房间"), userLabel, t("Time", "Zeit", "时间"),
            t("Cause", "Ursache", "原因"),
        ]
        let rows = events.map { event -> [HTML] in
            [
                titled("<code>\(event.event)</code><br><code>\(event.room)</code>"),
                titled(userLink(event.sender)), "\(time(event.failedAt))", message(event.failure),
            ]
        }
        return table(headings, rows)
    }

    /// Returns the table of the agents that users have connected, or nothing if there are none.
    fileprivate func card(of grants: [AgentGrantSummary]?) -> HTML {
        guard let grants else {
            let text = t(
                "The connected agents cannot be listed, because a partition is unavailable.",
                "Die verbundenen Agenten können nicht angezeigt werden, weil eine Partition nicht verfügbar ist.",
                "由于某个分区不可用，无法列出已连接的智能体。"
            )
            return notice(.warning, text)
        }
        guard !grants.isEmpty else { return "" }
        let page = self.page(of: grants)
        let rows = page.items.map { grant -> [HTML] in
            [
                titled("<bdi>\(grant.client)</bdi><br><code>\(grant.id)</code>"),
                titled(userLink(grant.user)),
                list(grant.scopes), "\(number(grant.rooms))", "\(time(grant.expiresAt))",
                button(.revokeAgent, ["user": grant.user, "id": grant.id], label: revokeLabel),
            ]
        }
        let headings = [
            t("Agent", "Agent", "智能体"), userLabel, t("Rights", "Rechte", "权限"),
            t("Rooms", "Räume", "房间数"), expiresLabel, "",
        ]
        return card(
            t("Connected agents", "Verbundene Agenten", "已连接的智能体"),
            t(
                "Users have connected these agents through MCP. Their names are not verified.",
                "Benutzer haben diese Agenten über MCP verbunden. Die Namen werden nicht geprüft.",
                "用户通过 MCP 连接了这些智能体，其名称未经验证。"
            ),
            "\(table(headings, rows))\(page.pager)"
        )
    }

    private func kind(of integration: IntegrationResponse) -> String {
        switch integration.kind {
        case "incoming-webhook": t("Incoming webhook", "Eingehender Webhook", "传入 Webhook")
        case "outgoing-webhook": t("Outgoing webhook", "Ausgehender Webhook", "传出 Webhook")
        case "application-service": t("Application service", "Anwendungsdienst", "应用服务")
        case "assistant": t("Assistant", "Assistent", "助手")
        default: integration.kind
        }
    }

    private func state(of integration: IntegrationResponse) -> HTML {
        switch integration.state {
        case "active": badge(t("Active", "Aktiv", "已启用"), .good)
        case "paused": badge(t("Paused", "Pausiert", "已暂停"), .warning)
        default: badge(t("Stopped", "Gestoppt", "已停止"), .warning)
        }
    }

    private func health(of integration: IntegrationResponse) -> HTML {
        var parts: [HTML]
        switch integration.health {
        case "healthy": parts = [badge(t("Healthy", "In Ordnung", "正常"), .good)]
        case "failing": parts = [badge(t("Failing", "Gestört", "故障"), .bad)]
        default: parts = [badge(t("Unknown", "Unbekannt", "未知"))]
        }
        if let since = integration.failingSince.map({ time($0) }) {
            parts.append("\(t("Since \(since)", "Seit \(since)", "自 \(since) 起"))")
        }
        if let failure = integration.failure { parts.append(message(failure)) }
        if let missed = integration.missedAt.map({ time($0) }) {
            let text = t(
                "Events expired before they were delivered (\(missed)).",
                "Ereignisse sind vor der Zustellung abgelaufen (\(missed)).",
                "部分事件在投递前已过期（\(missed)）。"
            )
            parts.append(notice(.warning, text))
        }
        return HTML(joining: parts.map { part -> HTML in "<div>\(part)</div>" })
    }
}
