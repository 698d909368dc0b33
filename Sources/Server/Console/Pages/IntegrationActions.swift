import AdminDefinitions
import WebUI

/// The actions of the Integrations page. Their forms run no command, so that a user can stop an
/// integration even if its status cannot be read.
extension ConsoleAction {
    static let pauseIntegration = ConsoleAction(
        "integrations/pause",
        Text("Pause integration", "Integration pausieren", "暂停集成"),
        command: \.integrationPause
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "“\(name)” will receive no events and post no messages until it is resumed.",
                "„\(name)“ erhält bis zum Fortsetzen keine Ereignisse und sendet keine Nachrichten.",
                "在恢复之前，“\(name)”不会接收事件，也不会发送消息。"
            )
        )
    } perform: { c in
        let name = try c.run(\.integrationPause, NameRequest(name: c.required("name"))).name
        return .done(c.t("“\(name)” is paused.", "„\(name)“ ist pausiert.", "“\(name)”已暂停。"))
    }

    static let resumeIntegration = ConsoleAction(
        "integrations/resume",
        Text("Resume integration", "Integration fortsetzen", "恢复集成"),
        command: \.integrationResume
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "“\(name)” will work again. It also receives the messages that were sent during the pause.",
                "„\(name)“ wird wieder aktiv. Die Integration erhält auch die Nachrichten, die während der Pause gesendet wurden.",
                "“\(name)”将重新运行。该集成还会收到暂停期间发送的消息。"
            )
        )
    } perform: { c in
        let result = try c.run(\.integrationResume, NameRequest(name: c.required("name")))
        let name = result.name
        return .done(
            c.t(
                "“\(name)” is no longer paused.",
                "„\(name)“ ist nicht mehr pausiert.",
                "“\(name)”已取消暂停。"
            ),
            details: result.state == "stopped" ? c.notice(.warning, c.agentsAreStopped) : ""
        )
    }

    static let removeIntegration = ConsoleAction(
        "integrations/remove",
        Text("Remove integration", "Integration entfernen", "移除集成"),
        command: \.integrationRemove,
        isDestructive: true
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "“\(name)” will be removed permanently, and its bot account will be deactivated. Its messages stay in their rooms. The name cannot be used again.",
                "„\(name)“ wird dauerhaft entfernt und das Bot-Konto deaktiviert. Die Nachrichten bleiben in den Räumen. Der Name kann nicht erneut verwendet werden.",
                "“\(name)”将被永久移除，其机器人账户将被停用。已发送的消息会保留在房间中。该名称无法再次使用。"
            ),
            typedConfirmation: name
        )
    } perform: { c in
        let name = try c.run(\.integrationRemove, NameRequest(name: c.required("name"))).name
        return .done(
            c.t("“\(name)” has been removed.", "„\(name)“ wurde entfernt.", "“\(name)”已移除。")
        )
    }

    static let skipEvents = ConsoleAction(
        "integrations/skip",
        Text("Skip failing events", "Fehlgeschlagene Ereignisse überspringen", "跳过失败的事件"),
        command: \.integrationSkip
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "The events whose delivery to “\(name)” is failing will be set aside. You can send them again later.",
                "Die Ereignisse, deren Zustellung an „\(name)“ fehlschlägt, werden zurückgestellt. Sie können sie später erneut senden.",
                "无法投递到“\(name)”的事件将被搁置，之后可以重新发送。"
            )
        )
    } perform: { c in
        try c.run(\.integrationSkip, NameRequest(name: c.required("name")))
        return .done(
            c.t(
                "The events have been set aside.",
                "Die Ereignisse wurden zurückgestellt.",
                "事件已搁置。"
            )
        )
    }

    static let resendEvents = ConsoleAction(
        "integrations/resend",
        Text("Resend events", "Ereignisse erneut senden", "重新发送事件"),
        command: \.integrationResend
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "All events that were set aside will be sent to “\(name)” again.",
                "Alle zurückgestellten Ereignisse werden erneut an „\(name)“ gesendet.",
                "所有已搁置的事件将重新发送到“\(name)”。"
            )
        )
    } perform: { c in
        try c.run(\.integrationResend, NameRequest(name: c.required("name")))
        return .done(
            c.t(
                "The events will be sent again.",
                "Die Ereignisse werden erneut gesendet.",
                "事件将重新发送。"
            )
        )
    }

    static let discardEvents = ConsoleAction(
        "integrations/discard",
        Text("Discard events", "Ereignisse verwerfen", "丢弃事件"),
        command: \.integrationDiscard,
        isDestructive: true
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "“\(name)” will never receive the events that were set aside. They stay in their rooms.",
                "„\(name)“ wird die zurückgestellten Ereignisse nie erhalten. Sie bleiben in ihren Räumen.",
                "“\(name)”将不会收到已搁置的事件。这些事件仍保留在房间中。"
            )
        )
    } perform: { c in
        try c.run(\.integrationDiscard, NameRequest(name: c.required("name")))
        return .done(
            c.t("The events have been discarded.", "Die Ereignisse wurden verworfen.", "事件已丢弃。")
        )
    }

    static let stopAgents = ConsoleAction(
        "integrations/stop-agents",
        Text("Stop all agents", "Alle Agenten stoppen", "停止所有智能体"),
        command: \.agentStop,
        isDestructive: true
    ) { c in
        ActionForm(
            summary: c.t(
                "Every assistant and connected agent will stop on all nodes, and running requests to models will be cancelled. Bridges and webhooks keep working.",
                "Alle Assistenten und verbundenen Agenten werden auf allen Knoten gestoppt und laufende Anfragen an Modelle abgebrochen. Bridges und Webhooks funktionieren weiter.",
                "所有节点上的助手和已连接的智能体都将停止，正在进行的模型请求将被取消。桥接和 Webhook 不受影响。"
            )
        )
    } perform: { c in
        try c.run(\.agentStop, AgentsRequest(all: true))
        return .done(c.agentsAreStopped)
    }

    static let revokeAgent = ConsoleAction(
        "integrations/revoke-agent",
        Text("Revoke agent access", "Agentenzugriff widerrufen", "撤销智能体访问权限"),
        command: \.agentRevoke,
        isDestructive: true
    ) { c in
        let (user, id) = (try c.required("user"), try c.required("id"))
        return ActionForm(
            summary: c.t(
                "The agent with the grant \(id) will lose its access to the rooms of \(user). The user can connect it again.",
                "Der Agent mit der Freigabe \(id) verliert den Zugriff auf die Räume von \(user). Der Benutzer kann ihn erneut verbinden.",
                "持有授权 \(id) 的智能体将无法再访问 \(user) 的房间。用户可以重新连接。"
            )
        )
    } perform: { c in
        try c.run(\.agentRevoke, AgentRevokeRequest(user: c.required("user"), id: c.required("id")))
        return .done(
            c.t("The access has been revoked.", "Der Zugriff wurde widerrufen.", "访问权限已撤销。")
        )
    }

    static let resumeAgents = ConsoleAction(
        "integrations/resume-agents",
        Text("Resume agents", "Agenten fortsetzen", "恢复智能体"),
        command: \.agentResume
    ) { c in
        ActionForm(
            summary: c.t(
                "Every connected agent, and every assistant that is not paused, will work again.",
                "Alle verbundenen Agenten und alle nicht pausierten Assistenten arbeiten wieder.",
                "所有已连接的智能体和未暂停的助手将恢复运行。"
            )
        )
    } perform: { c in
        try c.run(\.agentResume, AgentsRequest(all: true))
        return .done(
            c.t("The agents have been resumed.", "Die Agenten wurden fortgesetzt.", "智能体已恢复。")
        )
    }
}
