import AdminDefinitions
import AdminProtocol
import ArgumentParser

/// The `warbler room` command group.
struct RoomCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "room",
        abstract: "Show information about rooms.",
        subcommands: [RoomShow.self]
    )
}

struct RoomShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show the partition and the region of a room.",
        discussion: """
            The region is where the room's writes are committed. A room has a region only if the \
            cluster has a placement policy. Every node stores every room, whatever its region.
            """
    )

    @Argument(help: "The ID of the room, which begins with an exclamation mark.") var room: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(try node.call(\.roomShow, .init(roomID: room)))
    }
}
