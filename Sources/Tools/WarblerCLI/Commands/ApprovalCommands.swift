import AdminProtocol
import ArgumentParser

struct ApprovalCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "approval",
        abstract: "Erasures that wait for a second person.",
        discussion: """
            From a desk, `user deactivate --erase` and `keys shred-room` only ask. Somebody else who may do the same \
            approves; where there is nobody, who asked does, after a day. What nobody approves is forgotten after a week.
            """,
        subcommands: [
            ApprovalList.self, ApprovalShow.self, ApprovalApprove.self, ApprovalCancel.self,
        ]
    )
}

struct ApprovalList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists what waits."
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let answer = try node.call("approval.list")
        node.show(node.json ? answer : answer["approvals"] ?? answer)
    }
}

struct ApprovalShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Shows what would be erased, who asked, and who may approve."
    )

    @Argument(help: "As `list` shows it.") var id: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call("approval.show", ["id": .string(id)])) }
}

struct ApprovalApprove: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "approve",
        abstract: "Approves, and erases at once and for good."
    )

    @Argument(help: "As `list` shows it.") var id: String
    @Argument(help: "The user ID or room ID that you mean to erase: anything else is refused.")
    var erases: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(
            try node.call("approval.approve", ["id": .string(id), "erases": .string(erases)])
        )
    }
}

struct ApprovalCancel: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cancel",
        abstract: "Takes it back. Anybody may who could have asked for it."
    )

    @Argument(help: "As `list` shows it.") var id: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call("approval.cancel", ["id": .string(id)])) }
}
