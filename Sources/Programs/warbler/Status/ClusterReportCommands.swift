import AdminProtocol
import ArgumentParser
import MatrixModel

struct ClusterSettings: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "settings",
        abstract: "Show the settings of a running node and their differences on other nodes.",
        discussion: """
            The command shows the values with which the contacted node started, and the origin of \
            each: default, file, environment or flag. It also works without a quorum.

            Secrets, `keys.command`, and the credentials and paths of URLs are shown as [hidden]. \
            Nodes do not exchange them, so the command cannot compare them.
            """
    )

    @Flag(help: "Show only the settings whose values differ between nodes.") var differences = false
    @OptionGroup var node: NodeOptions

    private struct Row: Encodable {
        let name, origin, value: String
    }

    private struct Table: Encodable {
        let reportedBy: String
        let unreportedNodes: [String]
        let settings: [Row]
    }

    func run() throws {
        let all = try node.call(\.settingsShow)
        let settings = all.settings.filter { !differences || !$0.differences.isEmpty }
        let rows = settings.map { setting in
            let others = setting.differences.map { "; on \($0.node): \($0.value)" }.joined()
            return Row(name: setting.name, origin: setting.origin, value: setting.value + others)
        }
        let (name, unreported) = (all.reportedBy, all.unreportedNodes)
        node.show(
            SettingsResponse(reportedBy: name, unreportedNodes: unreported, settings: settings),
            asText: Table(reportedBy: name, unreportedNodes: unreported, settings: rows)
        )
    }
}

struct ClusterHistory: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Show the messages, active users and request latency of the last 24 hours.",
        discussion: """
            Each row covers five minutes and all nodes. The number of active users is an estimate \
            with a typical error of 5 %. The latency columns are the median and the 99th \
            percentile in milliseconds, without sync requests.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.historyShow)) }
}

extension JSONValue {
    /// Returns the value without the named fields, at any depth.
    func omitting(fields names: [String]) -> JSONValue {
        switch self {
        case .array(let items): .array(items.map { $0.omitting(fields: names) })
        case .object(let members):
            .object(
                members.filter { !names.contains($0.key) }
                    .map { Member($0.key, $0.value.omitting(fields: names)) }
            )
        default: self
        }
    }
}
