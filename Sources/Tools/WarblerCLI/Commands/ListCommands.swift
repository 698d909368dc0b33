import AdminProtocol
import ArgumentParser
import KeyFiles

/// Which list is meant.
struct ListOptions: ParsableArguments {
    @Option(help: "Only for accounts in this role. Without it: for everybody, also before a login.")
    var role: String?
    @Option(
        help:
            "Only at `client` (Matrix, pages), `admin` (warbler from afar) or `metrics`. Without it: at all."
    )
    var listener: String?
    @OptionGroup var node: NodeOptions

    static let rules = """
        A request must pass every list that is about it, and what is denied stays so whatever is allowed. No list \
        shuts out the local socket. A change that locks you out ends by itself after a minute, unless \
        `warbler access confirm` comes from where it lets you in.
        """

    func change(_ edit: String, _ networks: [String] = []) throws {
        let answer = try node.call(
            "access.change",
            [
                "edit": .string(edit), "networks": .array(networks.map { .string($0) }),
                "role": role.map { .string($0) } ?? .null,
                "listener": listener.map { .string($0) } ?? .null,
            ]
        )
        node.show(answer)
    }
}

struct NetworkArguments: ParsableArguments {
    @Argument(help: "Such as 10.1.0.0/16, 2001:db8::/32 or one address.") var networks: [String] =
        []
    @Option(help: "A file with more, one a line; # begins a remark.") var file: String?

    func all() throws -> [String] {
        guard let file else { return networks }
        guard let bytes = try? readSmallFile(file), bytes.count == fileSize(file) else {
            throw Outcome.fail("\(file) cannot be read, or has more than 1 MiB", Outcome.usage)
        }
        let lines = String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline)
        let words = lines.flatMap { $0.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace) }
        return networks + words.map { String($0) }
    }
}

struct AccessAllow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "allow",
        abstract: "Lets requests come from these networks, and from none that is not allowed.",
        discussion: ListOptions.rules
    )

    @OptionGroup var networks: NetworkArguments
    @OptionGroup var list: ListOptions

    func run() throws { try list.change("allow", try networks.all()) }
}

struct AccessDeny: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "deny",
        abstract: "Refuses requests from these networks.",
        discussion: ListOptions.rules
    )

    @OptionGroup var networks: NetworkArguments
    @OptionGroup var list: ListOptions

    func run() throws { try list.change("deny", try networks.all()) }
}

struct AccessRemove: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Takes networks off a list. Without its last allowed one, it lets nobody in.",
        discussion: ListOptions.rules
    )

    @OptionGroup var networks: NetworkArguments
    @OptionGroup var list: ListOptions

    func run() throws { try list.change("remove", try networks.all()) }
}

struct AccessClear: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "clear",
        abstract: "Removes one list: it keeps nobody out any more."
    )

    @OptionGroup var list: ListOptions

    func run() throws { try list.change("clear") }
}

struct AccessConfirm: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "confirm",
        abstract: "Makes a change stay that locked its author out, from an address that it lets in."
    )

    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call("access.confirm")) }
}

struct AccessLists: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lists",
        abstract: "Shows from where who may come, and from where the server sees you.",
        discussion: ListOptions.rules
    )

    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call("access.lists")) }
}
