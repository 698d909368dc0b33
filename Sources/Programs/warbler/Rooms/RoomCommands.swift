import AdminProtocol
import ArgumentParser
import MatrixModel

struct RoomShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show a room's kind, administrators, groups, members and storage.",
        discussion: """
            The region is where the room's writes are committed. A room has a region only if the \
            cluster has a placement policy. Every node stores every room, whatever its region.
            """
    )

    @Argument(help: .room) var room: String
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
