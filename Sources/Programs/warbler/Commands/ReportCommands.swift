import AdminProtocol
import ArgumentParser

/// The `warbler report` command group.
struct ReportCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report",
        abstract: "List and close abuse reports, and redact reported events.",
        discussion: """
            Users can report rooms, messages and other users from their Matrix client. A report \
            stays open until you close it. The server takes no action on reports automatically.
            """,
        subcommands: [ReportList.self, ReportClose.self, ReportRedact.self]
    )
}

struct ReportList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the open reports, oldest first."
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.reportList)
        node.show(response, asText: response.reports)
    }
}

struct ReportRedact: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "redact",
        abstract: "Permanently delete the content of a reported event, and close the report.",
        discussion: """
            The event's edits are redacted too. An attached file remains, so quarantine it first. \
            After `warbler login`, the command needs two-person approval.
            """
    )

    @Argument(help: "The report ID, as shown by `warbler report list`.") var id: String
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        if !yes {
            try Terminal.confirm(
                "Permanently redact the event of report \(id)?",
                cancelled: "Cancelled. No changes were made."
            )
        }
        node.show(try node.call(\.reportRedact, .init(id: id)))
    }
}

struct ReportClose: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "close",
        abstract: "Close a report, without changing the reported content or user."
    )

    @Argument(help: "The report ID, as shown by `warbler report list`.") var id: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(try node.call(\.reportClose, .init(id: id)))
    }
}
