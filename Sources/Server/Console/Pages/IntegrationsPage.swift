import AdminDefinitions
import WebUI

extension ConsolePage {
    /// The webhooks and assistants with their rights, owner, health and backlog.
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
        guard !list.integrations.isEmpty else { return "\(header)\(stop)\(c.firstIntegration)" }
        let page = c.page(of: list.integrations)
        let cards = HTML(joining: page.items.map { c.card(of: $0) })
        return "\(header)\(stop)\(cards)\(c.englishOnlyHint)\(page.pager)"
    }
}

extension ConsoleContext {
    var agentsAreStopped: String {
        t(
            "All agents are stopped. No assistant answers until an administrator resumes the agents.",
            "Alle Agenten sind gestoppt. Kein Assistent antwortet, bis ein Administrator die Agenten fortsetzt.",
            "所有智能体均已停止。在管理员恢复之前，助手不会回复。"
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
        return "<div class=\"long\">\(content)</div>"
    }

    private func kind(of integration: IntegrationResponse) -> String {
        switch integration.kind {
        case "incoming-webhook": t("Incoming webhook", "Eingehender Webhook", "传入 Webhook")
        case "outgoing-webhook": t("Outgoing webhook", "Ausgehender Webhook", "传出 Webhook")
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
