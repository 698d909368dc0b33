import AdminProtocol
import ArgumentParser
import MatrixModel

/// The `warbler room` command group.
struct RoomCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "room",
        abstract: "List and inspect rooms, without their messages.",
        subcommands: [RoomList.self, RoomShow.self]
    )
}

struct RoomList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List rooms with their size, region, retention and legal hold."
    )

    @Option(
        help: ArgumentHelp(
            "List only rooms whose name or main alias contains this text, or the room that has "
                + "this alias or ID.",
            valueName: "text"
        )
    ) var search: String?
    @OptionGroup var node: NodeOptions

    func run() throws {
        let rooms: [RoomSummary] = try allPages { after, limit in
            let page = try node.call(\.roomList, .init(search: search, after: after, limit: limit))
            return (page.rooms, page.next)
        }
        node.show(RoomListResponse(rooms: rooms, next: nil), asText: rooms)
    }
}

struct RoomShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show the members, size, region, retention and legal hold of a room.",
        discussion: """
            The region is where the room's writes are committed. A room has a region only if the \
            cluster has a placement policy. Every node stores every room, whatever its region.
            """
    )

    @Argument(help: "The ID of the room, which begins with an exclamation mark, or an alias.")
    var room: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        var details = try node.call(\.roomShow, .init(roomID: room, limit: pageItemsMax))
        while let after = details.next {
            let id = details.summary.roomID.raw
            let page = try node.call(
                \.roomShow,
                .init(roomID: id, after: after, limit: pageItemsMax)
            )
            details.members += page.members
            details.next = page.next
        }
        node.show(details)
    }
}
