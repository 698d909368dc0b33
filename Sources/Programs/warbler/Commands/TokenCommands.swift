import AdminProtocol
import ArgumentParser

/// The `warbler token` command group.
struct ServiceTokenCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "Create, list and revoke service tokens for the admin API and SCIM.",
        discussion: "See `warbler guide Administer#automate-administration`.",
        subcommands: [ServiceTokenCreate.self, ServiceTokenList.self, ServiceTokenRevoke.self]
    )
}

struct ServiceTokenCreate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create",
        abstract: "Create a service token and print it once.",
        discussion: """
            The token acts as you, but has only the permissions of its own role. It cannot approve \
            requests, create tokens or change your account. It ends when your role changes, when \
            you are signed out everywhere, and when the cluster is restored.
            """
    )

    @Argument(help: "A name for lists and audit entries, such as hr-sync.") var name: String
    @Option(
        help:
            "The role of the token. Your own role must include it. With scim, an owner creates a token that is valid only for SCIM."
    ) var role: String
    @Option(help: "The lifetime, such as 12h or 90d. The default is 30d, and the maximum is 1y.")
    var lifetime: String?
    @Option(
        help: ArgumentHelp(
            "The user as whom the token acts. Required on a node, and refused after a login.",
            valueName: "name"
        )
    ) var user: String?
    @OptionGroup var node: NodeOptions

    func run() throws {
        let request = ServiceTokenRequest(name: name, role: role, lifetime: lifetime, user: user)
        node.show(try node.call(\.tokenCreate, request))
    }
}

struct ServiceTokenList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the service tokens that have not expired, and all SCIM tokens.",
        discussion: "Without the permission `access.read`, you see only your own tokens."
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.tokenList)
        node.show(response, asText: response.tokens)
    }
}

struct ServiceTokenRevoke: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Revoke a service token on all nodes.",
        discussion: "You can revoke your own tokens, and those of accounts that you can manage."
    )

    @Argument(help: "The ID that `warbler token list` shows.") var id: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.tokenRevoke, .init(id: id))) }
}
