import AdminProtocol
import ArgumentParser

struct RoleCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "role",
        abstract: "Says who looks after what.",
        discussion: """
            Each account has one role:
              owner          everything
              administrator  people, rooms and machines; not the record
              operator       machines, no people
              moderator      rooms, reports and files
              auditor        reads the record, changes nothing
              support        unlocks and resets people and bots
              person, bot    chat
            A role is used by `warbler login`, never by a chat app.
            """,
        subcommands: [RoleGive.self, RoleList.self]
    )
}

struct RoleGive: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "give",
        abstract: "Gives an account a role in place of the one it has.",
        discussion: """
            `person` takes a role away. What is given here holds whatever a provider's groups say; `groups` leaves it \
            to them again. The last owner stays one.
            """
    )

    @Argument(help: "Local part or user ID.") var name: String
    @Argument(
        help: "owner, administrator, operator, moderator, auditor, support, person, bot; or groups."
    )
    var role: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(try node.call("role.give", ["name": .string(name), "role": .string(role)]))
    }
}

struct RoleList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists all who have another role than person.",
        discussion:
            "Patrons gave the account its role, or a way in, from their desk: they are no second person to it."
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let answer = try node.call("role.list")
        node.show(node.json ? answer : answer["roles"] ?? answer)
    }
}

struct AccessCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "access",
        abstract: "Who may do what, and from where.",
        subcommands: [
            AccessExplain.self, AccessLists.self, AccessAllow.self, AccessDeny.self,
            AccessRemove.self, AccessClear.self, AccessConfirm.self,
        ]
    )
}

struct AccessExplain: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "explain",
        abstract: "Says whether somebody may do something, and why or why not.",
        discussion: "For example: warbler access explain sam user unlock --on alice"
    )

    @Argument(help: "Local part or user ID.") var who: String
    @Argument(help: "A command (user lock), or an action of the table (people.erase).")
    var action: [String]
    @Option(help: ArgumentHelp("Whose account it would be done to.", valueName: "name"))
    var on: String?
    @Option(help: ArgumentHelp("The role that it would give.", valueName: "role"))
    var giving: String?
    @Option(
        help: ArgumentHelp("Where they would come from: asks the lists, too.", valueName: "address")
    )
    var from: String?
    @OptionGroup var node: NodeOptions

    func run() throws {
        let question: AdminValue = [
            "who": .string(who), "action": .string(action.joined(separator: ".")),
            "on": on.map { .string($0) } ?? .null, "role": giving.map { .string($0) } ?? .null,
            "from": from.map { .string($0) } ?? .null,
        ]
        node.show(try node.call("access.explain", question))
    }
}
