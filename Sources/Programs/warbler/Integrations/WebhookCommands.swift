import AdminProtocol
import ArgumentParser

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
