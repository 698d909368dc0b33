import AdminProtocol
import ArgumentParser

struct EmailTest: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "test",
        abstract: "Send a test email, and explain what is wrong if that fails.",
        discussion: """
            The node that receives the command sends the message at once, with the settings that \
            it read at its start. In a cluster, run the command on every node.
            """
    )

    @Argument(help: "The recipient's email address.") var address: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.emailTest, EmailTestRequest(address: address))
        guard !node.json else { return node.show(response) }
        Terminal.show(
            "The SMTP server accepted the message for \(response.sentTo). Check the inbox and the spam folder."
        )
    }
}
