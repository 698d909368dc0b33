import AdminProtocol
import ArgumentParser
import MatrixModel

struct AlertList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the firing alerts, the silences and the state of delivery.",
        discussion: "On a node, this command works without a quorum."
    )

    @Flag(help: "List the recently resolved alerts instead. The JSON output always contains them.")
    var resolved = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.alertList)
        guard !node.json else { return node.show(response) }
        let alerts = resolved ? response.resolved : response.alerts
        if alerts.isEmpty {
            Terminal.show(
                resolved ? "No alert has resolved recently.\n" : "No alerts are firing.\n"
            )
        }
        for alert in alerts { Terminal.show(Report.text(JSONValue(encoding: alert)) + "\n") }
        guard !resolved else { return }
        node.show(
            Delivery(
                notifyingNode: response.notifyingNode,
                heartbeat: response.heartbeat,
                channels: response.channels,
                silences: response.silences
            )
        )
    }

    private struct Delivery: Encodable {
        let notifyingNode: String?
        let heartbeat: String
        let channels: [AlertListResponse.Channel]
        let silences: [AlertSilenceResponse]
    }
}

/// The arguments that select the alerts of a silence.
struct AlertSelection: ParsableArguments {
    @Argument(help: "The kind of alert, such as node_down.") var kind: String
    @Argument(help: "The target, such as a node name. Omit it for all alerts of the kind.")
    var target: String?
}

struct AlertSilence: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "silence",
        abstract: "Suppress the notifications about an alert for a limited time.",
        discussion: """
            The alert need not be firing yet. A silenced alert still appears in `warbler alert \
            list`. If it is still firing when the silence ends, the notification is sent then.
            """
    )

    @OptionGroup var selection: AlertSelection
    @Option(
        name: .customLong("for"),
        help: "A number with one of the units s, m, h and d. The maximum is 30d."
    )
    var duration = "2h"
    @OptionGroup var node: NodeOptions

    func run() throws {
        let request = AlertSilenceRequest(
            kind: selection.kind,
            target: selection.target,
            duration: duration
        )
        node.show(try node.call(\.alertSilence, request))
    }
}

struct AlertUnsilence: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unsilence",
        abstract: "End a silence early."
    )

    @OptionGroup var selection: AlertSelection
    @OptionGroup var node: NodeOptions

    func run() throws {
        let request = AlertUnsilenceRequest(kind: selection.kind, target: selection.target)
        node.show(try node.call(\.alertUnsilence, request))
    }
}
