import AdminProtocol
import ArgumentParser

/// The `warbler webhook` command group.
struct WebhookCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "webhook",
        abstract: "Add and change incoming and outgoing webhooks, and rotate their secrets.",
        discussion: """
            To list, pause or remove webhooks, use `warbler integration`. See \
            `warbler guide Webhooks`.
            """,
        subcommands: [WebhookAdd.self, WebhookUpdate.self, WebhookRotate.self]
    )
}

struct WebhookAdd: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Add a webhook and print its secret once.",
        discussion: """
            An incoming webhook has a secret URL that accepts messages in Slack's format. An \
            outgoing webhook sends the messages of its rooms to --url, and signs them as Standard \
            Webhooks specifies.

            Each webhook has a bot account. A member must invite the bot to a private room. \
            Webhooks do not work in end-to-end encrypted rooms.
            """
    )

    @Argument(help: "The name of the webhook and of its bot account, such as alerts.")
    var name: String
    @Option(help: "The ID or alias of a room. Only an outgoing webhook can have several rooms.")
    var room: [String]
    @Option(help: "The URL of the receiver. With this option, the webhook is outgoing.")
    var url: String?
    @Flag(help: "Let an incoming webhook mention everyone in the room with <!channel>.")
    var allowRoomMention = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let request = WebhookAddRequest(
            name: name,
            rooms: room,
            url: url,
            allowRoomMention: allowRoomMention
        )
        node.show(try node.call(\.webhookAdd, request))
    }
}

struct WebhookUpdate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "update",
        abstract: "Change the rooms or the receiver of a webhook.",
        discussion: """
            The webhook keeps its secret and its bot. A member must invite the bot to a new \
            private room. A remote change of the rooms or the receiver needs approval.
            """
    )

    @Argument(help: "The name of the webhook.") var name: String
    @Option(help: "The ID or alias of a room. These rooms replace all current rooms.")
    var room: [String] = []
    @Option(help: "The URL of the new receiver of an outgoing webhook.") var url: String?
    @Flag(inversion: .prefixedNo, help: "Let an incoming webhook mention everyone in the room.")
    var allowRoomMention: Bool?
    @OptionGroup var node: NodeOptions

    func run() throws {
        var request = WebhookUpdateRequest(name: name)
        request.rooms = room.isEmpty ? nil : room
        (request.url, request.allowRoomMention) = (url, allowRoomMention)
        node.show(try node.call(\.webhookUpdate, request))
    }
}

struct WebhookRotate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate",
        abstract: "Replace the secret of a webhook and print the new one once.",
        discussion: """
            The old URL of an incoming webhook stops working at once. An outgoing webhook signs \
            with both the old and the new secret for 24 hours.
            """
    )

    @Argument(help: "The name of the webhook.") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.webhookRotate, .init(name: name))) }
}
