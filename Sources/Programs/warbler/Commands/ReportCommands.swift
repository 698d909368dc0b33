import AdminProtocol
import ArgumentParser

/// The `warbler report` command group.
struct ReportCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report",
        abstract: "List and close abuse reports submitted by users.",
        discussion: """
            Users can report rooms, messages and other users from their Matrix client. A report \
            stays open until you close it. The server takes no action on reports automatically.
            """,
        subcommands: [ReportList.self, ReportClose.self]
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
