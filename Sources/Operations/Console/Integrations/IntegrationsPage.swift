import AdminProtocol
import Localization
import MatrixModel
import WebUI

extension ConsolePage {
    /// The integrations with their rights, owner, health and backlog.
    static let integrations = ConsolePage(
        "integrations",
        Text("Integrations"),
        guide: "Bridges#manage-integrations",
        icon: .integrations,
        isAllowed: { $0.can(\.integrationList) }
    ) { c in
        let list = try c.run(\.integrationList)
        let header = c.header(
            c.t("Integrations"),
            c.t("Webhooks and assistants do not work in end-to-end encrypted rooms."),
            actions: [
                c.button(.addWebhook), c.button(list.agentsStopped ? .resumeAgents : .stopAgents),
            ]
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
            "All agents are stopped. No assistant or connected agent works until an administrator resumes them."
        )
    }

    /// The placeholder of an empty list, with the commands that add an integration.
    fileprivate var firstIntegration: HTML {
        let examples: [HTML] = [
            hint(
                t("Let a monitoring system or another program post to a room:")
            ),
            command("warbler webhook add NAME --room ROOM"),
            hint(
                t("Send the messages of a room to another system:")
            ),
            command("warbler webhook add NAME --room ROOM --url URL"),
            hint(
                t("Answer questions with a language model:")
            ),
            command("warbler assistant add NAME --url URL --model MODEL"),
            hint(
                t("Connect another chat network through a bridge:")
            ),
            command("warbler appservice add FILE"),
        ]
        return card(
            t("No integrations"),
            t("An owner or an administrator can add one on the command line."),
            HTML(joining: examples)
        )
    }

    fileprivate func card(of integration: IntegrationResponse) -> HTML {
        let rights = integration.rights.map { right -> HTML in "<div>\(message(right))</div>" }
        let roomIDs = integration.rights.flatMap { $0.split(separator: " ") }
            .compactMap { RoomID(String($0))?.raw }
        let owner = integration.owner
        var rows: [(String, HTML)] = [
            (statusLabel, state(of: integration)),
            (t("Health"), health(of: integration)),
        ]
        if let backlog = integration.backlog {
            rows.append((t("Backlog"), "\(number(backlog))"))
        }
        if !roomIDs.isEmpty, can(\.roomShow) {
            rows.append((t("Rooms"), HTML(joining: roomIDs.map(roomNames(roomIDs)))))
        }
        rows += [
            (t("Rights"), HTML(joining: rights)),
            (t("Bot account"), userLink(integration.account)),
            (
                t("Owner", context: "of an integration"),
                owner.hasPrefix("@") ? userLink(owner) : "\(commandLineLabel) (\(owner))"
            ),
            (createdLabel, "\(time(integration.createdAt))"),
        ]
        let name: KeyValuePairs<String, String?> = ["name": integration.name]
        let toggle =
            integration.state == .paused
            ? button(.resumeIntegration, name, label: t("Resume"))
            : button(.pauseIntegration, name, label: t("Pause"))
        let remove = button(.removeIntegration, name, label: t("Remove"))
        let content = card(
            integration.name,
            kind(of: integration),
            actions: [toggle, remove],
            facts(rows)
        )
        var cards = [content]
        if let events = integration.failingEvents {
            let title = t("Failing events")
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
            let title = t("Events set aside")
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
            t("Event and room"), userLabel, t("Time"),
            t("Cause"),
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
                "The connected agents cannot be listed, because a partition is unavailable."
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
            t("Agent"), userLabel, t("Rights"),
            t("Rooms", context: "number of rooms"), expiresLabel, "",
        ]
        return card(
            t("Connected agents"),
            t("Users have connected these agents through MCP. Their names are not verified."),
            "\(table(headings, rows))\(page.pager)"
        )
    }

    private func kind(of integration: IntegrationResponse) -> String {
        switch integration.kind {
        case "incoming-webhook": t("Incoming webhook")
        case "outgoing-webhook": t("Outgoing webhook")
        case "application-service": t("Application service")
        case "assistant": t("Assistant")
        default: integration.kind
        }
    }

    private func state(of integration: IntegrationResponse) -> HTML {
        switch integration.state {
        case .active: badge(t("Active"), .good)
        case .paused: badge(t("Paused"), .warning)
        case .stopped, .removed: badge(t("Stopped"), .warning)
        }
    }

    private func health(of integration: IntegrationResponse) -> HTML {
        var parts: [HTML]
        switch integration.health {
        case .healthy: parts = [badge(t("Healthy"), .good)]
        case .failing: parts = [badge(t("Failing", context: "integrations"), .bad)]
        case .unknown: parts = [badge(t("Unknown"))]
        }
        if let since = integration.failingSince.map({ time($0) }) {
            parts.append("\(t("Since \(since)", context: "integrations"))")
        }
        if let failure = integration.failure { parts.append(message(failure)) }
        if let missed = integration.missedAt.map({ time($0) }) {
            let text = t("Events expired before they were delivered (\(missed)).")
            parts.append(notice(.warning, text))
        }
        return HTML(joining: parts.map { part -> HTML in "<div>\(part)</div>" })
    }
}

extension ConsoleAction {
    static let addWebhook = ConsoleAction(
        "integrations/add-webhook",
        Text("Add webhook"),
        command: \.webhookAdd,
        back: { $0.url("integrations") }
    ) { c in
        ActionForm(
            summary: c.t("Webhooks and assistants do not work in end-to-end encrypted rooms."),
            fields: [
                c.textField("name", c.t("Name"), placeholder: "monitoring", isRequired: true),
                c.textField(
                    "room",
                    c.roomLabel,
                    placeholder: "#alerts:\(c.serverName)",
                    isRequired: true
                ),
                c.textField(
                    "url",
                    c.t("URL that receives the room’s messages"),
                    hint: c.t("Leave this empty for a webhook that posts to the room.")
                ),
            ]
        )
    } perform: { c in
        let request = try WebhookAddRequest(
            name: c.required("name"),
            rooms: [c.required("room")],
            url: c["url"]
        )
        let hook = try c.run(\.webhookAdd, request)
        return .secret(
            hook.needsInvitationTo?.isEmpty == false
                ? c.t("The webhook works once a member has invited \(hook.account) to the room.")
                : c.t("The webhook has been added."),
            label: hook.secret == nil ? c.t("Webhook URL") : c.t("Signing secret"),
            value: hook.secret ?? hook.url ?? ""
        )
    }
}
