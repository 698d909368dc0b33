import AdminProtocol
import ArgumentParser
import MatrixModel

/// The `warbler integration` command group.
struct IntegrationCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "integration",
        abstract: "List, pause, resume and remove bridges, webhooks and assistants.",
        discussion: """
            To create an integration, run `warbler appservice add`, `warbler webhook add` or \
            `warbler assistant add`. See `warbler guide Bridges#manage-integrations`.
            """,
        subcommands: [
            IntegrationList.self, IntegrationShow.self, IntegrationPause.self,
            IntegrationResume.self, IntegrationSkip.self, IntegrationResend.self,
            IntegrationDiscard.self, IntegrationRemove.self,
        ]
    )
}

struct IntegrationList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the integrations with their owner, state, health and backlog."
    )

    /// The fields that fit into a table.
    private struct Row: Encodable {
        let name, kind, owner: String
        let state: IntegrationState
        let health: IntegrationResponse.Health
        @Nullable var backlog: Int64?
    }

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.integrationList)
        let rows = response.integrations.map {
            Row(
                name: $0.name,
                kind: $0.kind,
                owner: $0.owner,
                state: $0.state,
                health: $0.health,
                backlog: $0.backlog
            )
        }
        node.show(response, asText: rows)
        guard !node.json else { return }
        if let grants = response.grants, !grants.isEmpty {
            Terminal.show("\nAgents that users have connected:")
            node.show(grants)
        } else if response.grants == nil {
            Terminal.note("Cannot list the connected agents. Run `warbler cluster status`.\n")
        }
        for integration in response.integrations where integration.missedAt != nil {
            Terminal.note(
                "Events expired before they were delivered to "
                    + "\(Report.oneLine(.string(integration.name))).\n"
            )
        }
        for integration in response.integrations where integration.setAside != nil {
            Terminal.note(
                "Events were set aside. Run `warbler integration show "
                    + "\(Report.oneLine(.string(integration.name)))`.\n"
            )
        }
        if response.agentsStopped { Terminal.note(AgentCommands.stoppedNotice + "\n") }
    }
}

struct IntegrationShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show the rights of an integration and the cause of failed deliveries."
    )

    @Argument(help: "The name of the integration.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.integrationShow, .init(name: name))) }
}

struct IntegrationPause: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause",
        abstract: "Pause an integration on all nodes.",
        discussion: """
            A paused integration receives no events and cannot post messages. It keeps its \
            settings, its rooms and its backlog.
            """
    )

    @Argument(help: "The name of the integration.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.integrationPause, .init(name: name))) }
}

struct IntegrationResume: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Resume a paused integration.",
        discussion: "The integration also receives the events that were sent during the pause."
    )

    @Argument(help: "The name of the integration.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.integrationResume, .init(name: name))
        node.show(response)
        if response.state == .stopped, !node.json {
            Terminal.note(AgentCommands.stoppedNotice + "\n")
        }
    }
}

struct IntegrationSkip: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "skip",
        abstract: "Set aside the events whose delivery is failing.",
        discussion: "The server then tries the next events of their rooms."
    )

    @Argument(help: "The name of the integration.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.integrationSkip, .init(name: name))) }
}

struct IntegrationResend: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resend",
        abstract: "Send the events again that were set aside.",
        discussion: "An event that the receiver still refuses is set aside again."
    )

    @Argument(help: "The name of the integration.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.integrationResend, .init(name: name))) }
}

struct IntegrationDiscard: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "discard",
        abstract: "Remove all events from the list of events that were set aside.",
        discussion: "The events stay in their rooms, but the integration never receives them."
    )

    @Argument(help: "The name of the integration.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.integrationDiscard, .init(name: name))) }
}

struct IntegrationRemove: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Remove an integration permanently, and deactivate its bot account.",
        discussion: "The messages of the bot stay in their rooms. Its user name cannot be reused."
    )

    @Argument(help: "The name of the integration.") var name: String
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        if !yes {
            try Terminal.confirm(
                "Remove the integration \(name)? Its bot's user name cannot be used again.",
                cancelled: "Cancelled. The integration was not removed."
            )
        }
        node.show(try node.call(\.integrationRemove, .init(name: name)))
    }
}

/// The `warbler agent` command group.
struct AgentCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "agent",
        abstract: "Stop, resume and revoke AI agents.",
        discussion: """
            The agents are the assistants and the programs that users have connected through MCP. \
            See `warbler guide Assistant#stop-all-agents`.
            """,
        subcommands: [AgentStop.self, AgentResume.self, AgentRevoke.self]
    )

    static let stoppedNotice =
        "All agents are stopped. To resume them, run `warbler agent resume --all`."
}

struct AgentStop: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "stop",
        abstract: "Stop all AI agents on all nodes.",
        discussion: """
            The nodes cancel the running requests to models, and refuse the tokens of agents. The \
            stop also applies to agents that are added later, and lasts until you run `warbler agent resume --all`.
            """
    )

    @Flag(help: "Select all agents. This flag is required.") var all = false
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.agentStop, .init(all: all))) }
}

struct AgentResume: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Resume the AI agents after a stop.",
        discussion: "An agent that was paused with `warbler integration pause` stays paused."
    )

    @Flag(help: "Select all agents. This flag is required.") var all = false
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.agentResume, .init(all: all))) }
}

struct AgentRevoke: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Revoke the access that a user has given to one agent."
    )

    @Argument(help: "The user who connected the agent.") var user: String
    @Argument(help: "The ID of the grant, which `warbler integration list` shows.") var id: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.agentRevoke, .init(user: user, id: id))) }
}
