import AdminProtocol
import ArgumentParser

struct AccessExplain: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "explain",
        abstract: "Explain whether a user is allowed to run a command, and why.",
        discussion: """
            The command changes nothing. For example, to check whether sam can unlock alice:

              warbler access explain sam user unlock --target alice
            """
    )

    @Argument(help: "The user name (alice) or full user ID (@alice:example.org).") var user: String
    @Argument(
        help: ArgumentHelp(
            """
            A command (such as user lock) or a permission (such as users.erase). \
            `warbler guide Permissions` lists the permissions.
            """,
            valueName: "command-or-permission"
        )
    )
    var action: [String]
    @Option(help: ArgumentHelp("The account on which the command would act.", valueName: "name"))
    var target: String?
    @Option(help: ArgumentHelp("The role that the command would assign.", valueName: "role"))
    var assignRole: String?
    @Option(
        help: ArgumentHelp(
            "Also check the IP rules for a request from this IP address.",
            valueName: "address"
        )
    )
    var from: String?
    @OptionGroup var node: NodeOptions

    func run() throws {
        let request = AccessExplainRequest(
            user: user,
            permission: action.joined(separator: "."),
            target: target,
            role: assignRole,
            from: from
        )
        node.show(try node.call(\.accessExplain, request))
    }
}
