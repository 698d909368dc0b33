import AdminProtocol
import ArgumentParser
import MatrixModel

extension AppServiceCommands {
    static let fileBytesMax = 80_000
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
    @Option(help: "The name of the integration. The default is derived from the file's `id`.")
    var name: String?
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let text = try textOfFile(file, byteLimit: AppServiceCommands.fileBytesMax)
        let preview = try node.call(\.appServicePreview, .init(registration: text, name: name))
        if !yes { try confirm(preview) }
        switch try node.call(\.appServiceAdd, .init(text, previewedAs: preview)) {
        case .pending(let approval): node.show(approval)
        case .completed(let response): response.show(with: node)
        }
    }

    private func confirm(_ preview: AppServiceResponse) throws {
        preview.showRights()
        if preview.broad {
            Terminal.note(
                "Warning: it can act as ordinary users without their second factor, or read "
                    + "rooms without an invitation.\n"
            )
        }
        try Terminal.confirm("Add it?", cancelled: "Cancelled. The service was not added.")
    }
}

struct AppServiceUpdate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "update",
        abstract: "Replace the registration of an application service, and keep its users.",
        discussion: """
            The command shows what changes, and asks for confirmation. The service keeps the \
            events that it has not received yet.

            After `warbler login`, a new pattern, a new sender, new tokens or an additional feature \
            need two-person approval. A new URL needs approval if adding the service does.
            """
    )

    @Argument(help: "The name of the integration.") var name: String
    @Argument(help: "The changed or newly generated registration file.") var file: String
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let text = try textOfFile(file, byteLimit: AppServiceCommands.fileBytesMax)
        let preview = try node.call(
            \.appServicePreview,
            .init(registration: text, name: name, update: true)
        )
        if !yes {
            let changes = (preview.changes ?? []).joined(separator: ", ")
            Terminal.note("Changes: \(changes.isEmpty ? "none" : changes)\n")
            preview.showRights()
            if preview.broad {
                Terminal.note(
                    "Warning: this update extends these rights, or changes who can use them.\n"
                )
            }
            try Terminal.confirm("Update it?", cancelled: "Cancelled. The service was not changed.")
        }
        switch try node.call(\.appServiceUpdate, .init(text, previewedAs: preview)) {
        case .pending(let approval): node.show(approval)
        case .completed(let response): response.show(with: node)
        }
    }
}

struct AppServiceRotate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate",
        abstract: "Replace the tokens of an application service.",
        discussion: """
            The file may differ from the current registration only in `as_token` and `hs_token`. \
            The previous `as_token`, and the sessions that the service has created by logging in, \
            stop working within a second.

            After `warbler login`, the command needs two-person approval, because the caller can \
            then act as the service.
            """
    )

    @Argument(help: "The name of the integration.") var name: String
    @Argument(help: "The registration file with the new tokens.") var file: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        let text = try textOfFile(file, byteLimit: AppServiceCommands.fileBytesMax)
        node.show(try node.call(\.appServiceRotate, .init(name: name, registration: text)))
    }
}

extension AppServiceResponse {
    /// Prints the result. Only JSON has the fields that exist for the approval request.
    fileprivate func show(with node: NodeOptions) {
        var value = JSONValue(encoding: self)
        if !node.json { for key in ["broad", "reach"] { value[key] = nil } }
        node.show(value)
    }

    fileprivate func showRights() {
        let lines = rights.map { "  \(Report.oneLine(.string($0)))\n" }.joined()
        Terminal.note("The application service will have these rights:\n\(lines)")
    }
}
