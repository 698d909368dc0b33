import AdminProtocol
import ArgumentParser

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
