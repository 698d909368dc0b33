import AdminProtocol
import ArgumentParser
import Platform

/// The options that select a scope of IP rules.
struct IPRuleOptions: ParsableArguments {
    @Option(
        help: """
            Select the scope for accounts with this role. By default, select the scope that \
            applies to all requests, including those without a login.
            """
    )
    var role: String?
    @Option(
        help:
            """
            Select the scope for one kind of traffic, on any port: client (Matrix API and web \
            pages), admin (remote CLI) or metrics. By default, select the separate scope that \
            applies to all traffic.
            """
    )
    var listener: String?
    @OptionGroup var node: NodeOptions

    static let rules = """
        IP rules are grouped into scopes by --role and --listener. Each scope has an allowlist \
        and a denylist. A request must pass every scope that applies to it, and a deny rule takes \
        precedence over an allow rule. IP rules never apply to a node's local admin socket.

        If a remote change would lock you out, it takes effect but is reverted after 60 seconds. \
        To keep it, an owner must run `warbler access confirm` remotely from an allowed address \
        within that time.
        """

    func change(_ edit: String, _ networks: [String] = []) throws {
        let request = AccessChangeRequest(
            edit: edit,
            networks: networks,
            role: role,
            listener: listener
        )
        node.show(try node.call(\.accessChange, request))
    }
}

struct NetworkArguments: ParsableArguments {
    @Argument(
        help: "IP addresses or CIDR networks, such as 192.0.2.7, 10.1.0.0/16 or 2001:db8::/32."
    ) var networks: [String] =
        []
    @Option(help: "Read additional networks from this file, one per line. A # starts a comment.")
    var file: String?

    func all() throws -> [String] {
        guard let file else { return networks }
        guard let bytes = try? readSmallFile(file), bytes.count == fileSize(file) else {
            throw Outcome.fail(
                "Cannot read \(file). Check that it is readable and at most 1 MiB.",
                Outcome.usage
            )
        }
        let lines = String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline)
        let words = lines.flatMap { $0.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace) }
        return networks + words.map { String($0) }
    }
}

struct AccessAllow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "allow",
        abstract:
            "Add networks to an IP allowlist, which rejects requests from all other networks.",
        discussion: IPRuleOptions.rules
    )

    @OptionGroup var networks: NetworkArguments
    @OptionGroup var list: IPRuleOptions

    func run() throws { try list.change("allow", try networks.all()) }
}

struct AccessDeny: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "deny",
        abstract: "Add networks to an IP denylist, which rejects their requests.",
        discussion: IPRuleOptions.rules
    )

    @OptionGroup var networks: NetworkArguments
    @OptionGroup var list: IPRuleOptions

    func run() throws { try list.change("deny", try networks.all()) }
}

struct AccessRemove: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Remove networks from an IP allowlist or denylist.",
        discussion: """
            An allowlist that becomes empty rejects all requests in its scope. To remove the \
            allowlist itself, use `warbler access clear`. A network that is on both lists is \
            removed only from the denylist; repeat the command to remove it from the allowlist \
            too.

            \(IPRuleOptions.rules)
            """
    )

    @OptionGroup var networks: NetworkArguments
    @OptionGroup var list: IPRuleOptions

    func run() throws { try list.change("remove", try networks.all()) }
}

struct AccessClear: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "clear",
        abstract: "Delete the IP allowlist and denylist of one scope.",
        discussion: """
            The scope is selected by --role and --listener. The rules of other scopes are not \
            changed, even if you omit both options.
            """
    )

    @OptionGroup var list: IPRuleOptions

    func run() throws { try list.change("clear") }
}

struct AccessListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract:
            "List the IP rules and, after a remote login, your IP address as the server sees it.",
        discussion: IPRuleOptions.rules
    )

    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.accessList)) }
}
