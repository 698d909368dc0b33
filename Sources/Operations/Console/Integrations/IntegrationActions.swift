import AdminProtocol
import Localization
import WebUI

/// The actions of the Integrations page. Their forms run no command, so that a user can stop an
/// integration even if its status cannot be read.
extension ConsoleAction {
    static let pauseIntegration = ConsoleAction(
        "integrations/pause",
        Text("Pause integration"),
        command: \.integrationPause
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "“\(name)” will receive no events and post no messages until it is resumed."
            )
        )
    } perform: { c in
        let name = try c.run(\.integrationPause, NameRequest(name: c.required("name"))).name
        return .done(c.t("“\(name)” is paused."))
    }

    static let resumeIntegration = ConsoleAction(
        "integrations/resume",
        Text("Resume integration"),
        command: \.integrationResume
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "“\(name)” will work again. It also receives the messages that were sent during the pause."
            )
        )
    } perform: { c in
        let result = try c.run(\.integrationResume, NameRequest(name: c.required("name")))
        let name = result.name
        return .done(
            c.t("“\(name)” is no longer paused."),
            details: result.state == .stopped ? c.notice(.warning, c.agentsAreStopped) : ""
        )
    }

    static let removeIntegration = ConsoleAction(
        "integrations/remove",
        Text("Remove integration"),
        command: \.integrationRemove,
        isDestructive: true
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "“\(name)” will be removed permanently, and its bot account will be deactivated. Its messages stay in their rooms. The bot’s username cannot be used again."
            ),
            typedConfirmation: name
        )
    } perform: { c in
        let name = try c.run(\.integrationRemove, NameRequest(name: c.required("name"))).name
        return .done(
            c.t("“\(name)” has been removed.")
        )
    }

    static let skipEvents = ConsoleAction(
        "integrations/skip",
        Text("Skip failing events"),
        command: \.integrationSkip
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "The events whose delivery to “\(name)” is failing will be set aside. You can send them again later."
            )
        )
    } perform: { c in
        try c.run(\.integrationSkip, NameRequest(name: c.required("name")))
        return .done(
            c.t("The events have been set aside.")
        )
    }

    static let resendEvents = ConsoleAction(
        "integrations/resend",
        Text("Resend events"),
        command: \.integrationResend
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t("All events that were set aside will be sent to “\(name)” again.")
        )
    } perform: { c in
        try c.run(\.integrationResend, NameRequest(name: c.required("name")))
        return .done(
            c.t("The events will be sent again.")
        )
    }

    static let discardEvents = ConsoleAction(
        "integrations/discard",
        Text("Discard events"),
        command: \.integrationDiscard,
        isDestructive: true
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "“\(name)” will never receive the events that were set aside. They stay in their rooms."
            )
        )
    } perform: { c in
        try c.run(\.integrationDiscard, NameRequest(name: c.required("name")))
        return .done(
            c.t("The events have been discarded.")
        )
    }

    static let stopAgents = ConsoleAction(
        "integrations/stop-agents",
        Text("Stop all agents"),
        command: \.agentStop,
        isDestructive: true
    ) { c in
        ActionForm(
            summary: c.t(
                "Every assistant and connected agent will stop on all nodes, and running requests to models will be cancelled. Bridges and webhooks keep working."
            )
        )
    } perform: { c in
        try c.run(\.agentStop, AgentsRequest(all: true))
        return .done(c.agentsAreStopped)
    }

    static let revokeAgent = ConsoleAction(
        "integrations/revoke-agent",
        Text("Revoke agent access"),
        command: \.agentRevoke,
        isDestructive: true
    ) { c in
        let (user, id) = (try c.required("user"), try c.required("id"))
        return ActionForm(
            summary: c.t(
                "The agent with the grant \(id) will lose its access to the rooms of \(user). The user can connect it again."
            )
        )
    } perform: { c in
        try c.run(\.agentRevoke, AgentRevokeRequest(user: c.required("user"), id: c.required("id")))
        return .done(
            c.t("The access has been revoked.")
        )
    }

    static let resumeAgents = ConsoleAction(
        "integrations/resume-agents",
        Text("Resume agents"),
        command: \.agentResume
    ) { c in
        ActionForm(
            summary: c.t(
                "Every connected agent, and every assistant that is not paused, will work again."
            )
        )
    } perform: { c in
        try c.run(\.agentResume, AgentsRequest(all: true))
        return .done(
            c.t("The agents have been resumed.")
        )
    }
}
