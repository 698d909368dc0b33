import AdminProtocol
import ArgumentParser
import MatrixModel

struct LogVerify: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Check every log entry and report corrupt or missing entries.",
        discussion: """
            The command verifies the content and the hash chain of each entry. It also compares \
            the end of each log with the durability watermark, a separate file that records how \
            much of the log was safely on disk. It changes nothing.

            The command exits with status 2 if it finds a problem. Each problem has a loss ID, \
            which `warbler log accept-loss` takes as confirmation.

            The command also verifies the Raft snapshots, which replace the older entries of a log. \
            A corrupt Raft snapshot has no loss ID, because a running node replaces it by itself.
            """
    )

    @Option(
        help: ArgumentHelp(
            "Check only this partition: a partition number, `keys` or `audit`.",
            valueName: "partition"
        )
    )
    var partition: String?
    @OptionGroup var node: NodeOptions

    func run() throws {
        let request = LogVerifyRequest(partition: partition.map(JSONValue.string))
        let response = try node.callOrRunOffline(\.logVerify, request)
        node.show(response)
        if !response.corrupt.isEmpty || response.corruptSnapshots != nil {
            throw Outcome.checkFailed
        }
    }
}

struct LogInspect: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "inspect",
        abstract: "List the metadata of a partition's log entries.",
        discussion: """
            The output shows each entry's index, Raft term (election number), kind, timestamp, \
            size and chain hash (a hash that also covers all earlier entries). It lists the types \
            of the entry's changes as "facts". It never shows message content. A blank entry has \
            no body, because its loss was accepted.
            """
    )

    @Argument(
        help:
            "The partition: a partition number, `keys` or `audit`. `warbler status --partitions` lists them."
    ) var partition: String
    @Option(help: ArgumentHelp("The index of the first entry to list.", valueName: "index"))
    var from: Int64 = 1
    @Option(
        help: ArgumentHelp(
            "The maximum number of entries to list, up to 1000.",
            valueName: "number"
        )
    )
    var count: Int64 = 20
    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.callOrRunOffline(
            \.logInspect,
            .init(partition: .string(partition), from: from, count: count)
        )
        node.show(response, asText: response.entries)
    }
}

struct LogAcceptLoss: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "accept-loss",
        abstract: "Discard corrupt or missing log entries so that a single node can start again.",
        discussion: """
            This command loses data permanently. Use it only if there is no backup to restore. It \
            is refused on a member of a cluster, which repairs its log from the other nodes. Stop \
            the node and copy its data directory first.

            Without --confirm-loss, the command lists the problems with their loss IDs, changes \
            nothing, and exits with status 1.

            With --confirm-loss, the command replaces the affected entries with blank entries and \
            records the loss in the log. If the state store contains changes from those entries, \
            the node rebuilds it from the log at the next start. The previous log and state store \
            are kept in the data directory as log-before-loss-* and state-before-loss-*.

            At its next start, the node runs a recovery like `warbler cluster recover`, which needs \
            space for another copy. The recovery stops the backups, and ends all service tokens, \
            join tokens and invitations. The lost entries may have contained sign-outs and locks, \
            so it also signs out all users, and refuses clients until you admit them. The previous \
            log and state store become unreadable within a week.
            """
    )

    @Option(
        name: .customLong("confirm-loss"),
        parsing: .upToNextOption,
        help: ArgumentHelp(
            """
            The IDs of all losses, separated by spaces, as printed by \
            `warbler log verify`. For example, 12:6-9 means entries 6 to 9 of partition 12.
            """,
            valueName: "id"
        )
    )
    var lossIDs: [String] = []
    @Flag(
        help: "Sign out no user and admit clients at once. A lost sign-out, lock or hold is undone."
    )
    var keepSessions = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        guard lossIDs.isEmpty else {
            let request = AcceptLossRequest(lossIDs: lossIDs, keepSessions: keepSessions)
            let notice =
                "The next start stops the backups, and ends all service tokens, join tokens and "
                + "invitations. "
                + (keepSessions ? "" : "It also signs out all users and refuses all clients. ")
                + "Continue with `warbler guide Failures#repair-a-corrupt-log`."
            let response = try node.callOrRunOffline(\.logAcceptLoss, request)
            return node.show(response, note: notice)
        }
        let response = try node.callOrRunOffline(\.logVerify, .init())
        node.show(response)
        guard !response.corrupt.isEmpty else {
            throw Outcome.fail("The log is intact. Nothing was changed.", Outcome.refused)
        }
        let named = response.corrupt.map(\.lossID).joined(separator: " ")
        let signOut =
            "\nWithout --keep-sessions, this signs out all users and refuses clients until you admit "
            + "them."
        throw Outcome.fail(
            "Nothing was changed. If you have a backup, restore it with `warbler restore`. "
                + "To discard these entries permanently instead, run:\n"
                + "    warbler log accept-loss --confirm-loss \(named)"
                + (keepSessions ? " --keep-sessions" : signOut),
            Outcome.refused
        )
    }
}
