import AdminDefinitions
import AdminProtocol
import ArgumentParser

/// The `warbler appservice` command group.
struct AppServiceCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "appservice",
        abstract: "Add and test application services, such as bridges.",
        discussion: """
            Use `warbler integration` to list, pause and remove them. See Specs/HowTo/AddBridge.md.
            """,
        subcommands: [AppServiceAdd.self, AppServicePing.self]
    )
}

struct AppServiceAdd: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Add an application service from its registration file.",
        discussion: """
            The command shows what the service will be able to read and do, and asks for \
            confirmation. No restart is needed. It refuses an exclusive namespace that matches an \
            existing account or alias.

            After `warbler login`, a registration with a room namespace or a non-exclusive \
            namespace needs two-person approval, because the service can then act as ordinary \
            users or read rooms without an invitation.
            """
    )

    @Argument(help: "The registration file that the service has generated.") var file: String
    @Option(help: "The name of the integration. The default is the file's `id`, in lower case.")
    var name: String?
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let text = try textOfFile(file, byteLimit: 80_000)
        let preview = try node.call(\.appServicePreview, .init(registration: text, name: name))
        if !yes { try confirm(preview) }
        switch try node.call(\.appServiceAdd, .init(text, previewedAs: preview)) {
        case .pending(let approval): node.show(approval)
        case .completed(let response): node.show(response)
        }
    }

    private func confirm(_ preview: AppServiceResponse) throws {
        let rights = preview.rights.map { "  \(Report.oneLine(.string($0)))\n" }.joined()
        Terminal.note("The application service will have these rights:\n\(rights)")
        if preview.broad {
            Terminal.note(
                "Warning: it can act as ordinary users without their second factor, or read "
                    + "rooms without an invitation.\n"
            )
        }
        try Terminal.confirm("Add it?", cancelled: "Cancelled. The service was not added.")
    }
}

struct AppServicePing: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ping",
        abstract: "Check that an application service is reachable and accepts the server's token."
    )

    @Argument(help: "The name of the integration.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.appServicePing, .init(name: name))) }
}
