import AdminProtocol
import ArgumentParser

/// The `warbler approval` command group.
struct ApprovalCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "approval",
        abstract: "Review requests that need two-person approval.",
        discussion: """
            After `warbler login`, the commands `warbler user deactivate --erase` and \
            `warbler keys shred-room` only create a request. Another user with the same permission \
            must approve it. An account and its provisioner (see `warbler role list --help`) \
            cannot approve each other's requests. A sole administrator who has removed no approver \
            can approve their own request after 24 hours. A request expires after seven days.

            Other commands that destroy content need approval too: `warbler media purge`, \
            `warbler hold lift`, `warbler retention resume`, and shortening the retention or the \
            backup window. The setting `approvals.required_for` adds further commands. After the \
            approval, the requester runs the same command again. Each approval can be used once.

            A user who deactivates their own account can ask for its erasure. One administrator \
            approves or cancels that request, which never expires.

            Commands on a node's local admin socket need no approval.
            """,
        subcommands: [
            ApprovalList.self, ApprovalShow.self, ApprovalApprove.self, ApprovalCancel.self,
        ]
    )
}

struct ApprovalList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the pending requests and the erasures in progress."
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.approvalList)
        node.show(response, asText: response.approvals)
    }
}

struct ApprovalShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show the target, the requester and the eligible approvers of a request."
    )

    @Argument(help: "The request ID, as shown by `warbler approval list`.") var id: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.approvalShow, .init(id: id))) }
}

struct ApprovalApprove: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "approve",
        abstract: "Approve a request. An erasure starts immediately and cannot be undone."
    )

    @Argument(help: "The request ID, as shown by `warbler approval list`.") var id: String
    @Argument(
        help: """
            The target of the request, such as a full user ID or a room ID. The command asks for \
            no other confirmation.
            """
    )
    var target: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(try node.call(\.approvalApprove, .init(id: id, target: target)))
    }
}

struct ApprovalCancel: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cancel",
        abstract: "Cancel or refuse a request.",
        discussion: """
            The requester, or any user who has permission to request the same action, can cancel \
            it.
            """
    )

    @Argument(help: "The request ID, as shown by `warbler approval list`.") var id: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.approvalCancel, .init(id: id))) }
}
