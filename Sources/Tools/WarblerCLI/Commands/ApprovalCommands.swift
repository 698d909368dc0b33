import AdminDefinitions
import AdminProtocol
import ArgumentParser

/// The `warbler approval` command group.
struct ApprovalCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "approval",
        abstract: "Review erasure requests that need two-person approval.",
        discussion: """
            After `warbler login`, the commands `warbler user deactivate --erase` and \
            `warbler keys shred-room` only create a request. Another user with the same permission \
            must approve it. An account and its provisioner (see `warbler role list --help`) \
            cannot approve each other's requests. If there is no eligible approver, the requester \
            can approve the request after 24 hours. A request expires after seven days.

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
        abstract: "List the pending erasure requests."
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
        abstract: "Approve a request and erase its user or room immediately and permanently."
    )

    @Argument(help: "The request ID, as shown by `warbler approval list`.") var id: String
    @Argument(
        help: """
            The full user ID or room ID to erase. It must match the request. The command asks for \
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
        abstract: "Cancel a pending erasure request.",
        discussion: """
            The requester, or any user who has permission to request the same erasure, can cancel \
            it.
            """
    )

    @Argument(help: "The request ID, as shown by `warbler approval list`.") var id: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.approvalCancel, .init(id: id))) }
}
