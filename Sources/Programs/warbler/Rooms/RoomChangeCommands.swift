import AdminProtocol
import ArgumentParser

extension ArgumentHelp {
    /// The help of every argument that identifies a room.
    static var room: ArgumentHelp { "The room's ID (!…) or an alias ('#sales:example.org')." }
}

private let approvalNote = """
    After `warbler login`, the command needs two-person approval if the room has ever had a member, \
    except to add ordinary members to a public room. It does not override a ban, and does not work \
    in direct chats.
    """

struct RoomCreate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create",
        abstract: "Create a room or a space.",
        discussion: """
            The room is private by default, and the organisation's policy determines whether it is \
            encrypted. You do not become a member.
            """
    )

    @Argument(help: "The name that members see.") var name: String
    @Option(help: "The alias, such as sales for #sales:example.org.") var alias: String?
    @Option(help: "The description that members see.") var topic: String?
    @Flag(name: .customLong("public"), help: "Let every user find and join the room.")
    var isPublic = false
    @Flag(help: "Create a space, which contains other rooms.") var space = false
    @Option(
        help: ArgumentHelp("List the room in the space with this ID or alias.", valueName: "space")
    )
    var parent: String?
    @Option(help: ArgumentHelp("Add this user as the room's administrator.", valueName: "user"))
    var admin: String?
    @OptionGroup var node: NodeOptions

    func run() throws {
        var request = RoomCreateRequest(name: name)
        (request.alias, request.topic, request.parent) = (alias, topic, parent)
        (request.public, request.space, request.administrator) = (isPublic, space, admin)
        node.show(try node.call(\.roomCreate, request))
    }
}

struct RoomAppoint: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "appoint",
        abstract: "Make a user a member and an administrator of a room.",
        discussion: approvalNote
    )

    @Argument(help: .room) var room: String
    @Argument(help: "The user name (alice) or full user ID (@alice:example.org).") var user: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(
            try node.call(\.roomAppoint, .init(roomID: room, user: user)),
            ifCompleted: "The user is now an administrator of the room."
        )
    }
}

struct RoomAddMember: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add-member",
        abstract: "Add users to a room, without an invitation for them to accept.",
        discussion: approvalNote
    )

    @Argument(help: .room) var room: String
    @Argument(help: "Up to 100 user names or user IDs.") var users: [String]
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(
            try node.call(\.roomAddMember, .init(roomID: room, users: users)),
            ifCompleted: "The users are now in the room."
        )
    }
}
