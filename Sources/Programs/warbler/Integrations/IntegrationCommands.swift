import AdminProtocol
import ArgumentParser
import MatrixModel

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

extension AgentCommands {
    static let stoppedNotice =
        "All agents are stopped. To resume them, run `warbler agent resume --all`."
}
