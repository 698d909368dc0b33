import AdminProtocol
import ArgumentParser

/// The `warbler rebuild` command.
struct RebuildCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rebuild",
        abstract: """
            Check the state store against a temporary rebuild from the log, without changing it.
            """,
        discussion: """
            The state store is the database that serves reads. This command loads the Raft \
            snapshots into a temporary state store, replays the log entries after them, and \
            compares the two stores. It does not change or replace the node's data. It works on a \
            running or a stopped node, uses one CPU core, and needs as much free disk space as \
            the state store occupies.

            If the two differ, the command prints the table, partition and key of the first \
            difference and exits with status 2. To repair the state store, stop the node, move the \
            `state` directory out of the data directory, and start the node. The node then \
            rebuilds the state store from the Raft snapshots and the log.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.callOrRunOffline(\.rebuild, .init())
        node.show(response)
        guard let first = response.firstDifference else { return }
        Terminal.printError(
            """
            The state store does not match the log. The first difference is in table \
            \(first.table), partition \(first.partition), key \(first.key): \
            \(first.problem). For the repair procedure, run `warbler rebuild --help`.
            """
        )
        throw Outcome.checkFailed
    }
}
