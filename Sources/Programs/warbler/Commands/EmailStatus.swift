import AdminProtocol
import ArgumentParser

struct EmailStatus: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the email queue and the messages that were not delivered.",
        discussion: """
            A failure is listed for seven days, or until the user receives a message of the same kind.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.emailStatus)) }
}
