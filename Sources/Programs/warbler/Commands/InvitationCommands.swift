import AdminProtocol
import ArgumentParser

/// The `warbler invitation` command group.
struct InvitationCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "invitation",
        abstract: "List and revoke the links that `warbler user invite` created.",
        subcommands: [InvitationList.self, InvitationRevoke.self]
    )
}

struct InvitationList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the invitations that have neither expired nor been used.",
        discussion: """
            An expiry time in the past means that a restore or a recovery has ended the invitation. \
            Invite the user again.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.invitationList)
        node.show(response, asText: response.invitations)
    }
}

struct InvitationRevoke: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Make an invitation link invalid.",
        discussion: "The command fails if the link has already been used."
    )

    @Argument(help: "The invited user name (alice) or full user ID (@alice:example.org).")
    var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.invitationRevoke, .init(name: name))) }
}
