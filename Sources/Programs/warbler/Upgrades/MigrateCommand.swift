import AdminProtocol
import ArgumentParser
import MatrixModel

/// The `warbler migrate` command.
struct MigrateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "migrate",
        abstract: "Convert the data directory of a stopped node from an older release.",
        discussion: """
            Run this command if a node refuses to start and asks for a migration. Export a snapshot \
            with the old release first, because that release cannot open the directory afterwards. \
            In a cluster, stop all nodes, run the command on each, and then start them.

            If the command is interrupted, run it again. Backups and snapshots need no migration.
            """
    )

    /// The consequences of a migration.
    static let notice = """
        The data directory was migrated. Matrix clients stay signed in. Browser sessions have ended, \
        and unused invitation and recovery links are invalid. After the start, run `warbler keys \
        rotate --root`.
        """

    @Flag(help: "Report whether the node needs a migration in order to start, and change nothing.")
    var dryRun = false
    @Flag(help: "Migrate although other nodes are running. They must already have been migrated.")
    var ignorePeers = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        guard let offline = try node.offlineNode() else {
            throw Outcome.fail(
                "Cannot find the configuration file of the selected node. Pass --config FILE, "
                    + "without --socket or $WARBLER_SOCKET.",
                Outcome.usage
            )
        }
        var request = MigrationRequest()
        (request.dryRun, request.ignorePeers) = (dryRun, ignorePeers)
        let response: MigrationResponse
        do { response = try offline.migrate(request) } catch let
            problem as AdminClient.Problem
        {
            throw node.outcome(of: problem, at: offline.configurationFile)
        }
        if node.json {
            node.show(response)
        } else if !response.needed, !response.convertsFiles {
            Terminal.show("The node can start without a migration.")
        } else if !dryRun {
            Terminal.show(Self.notice)
        } else if response.needed {
            Terminal.show("The data directory needs a migration.")
        } else {
            Terminal.show(
                "The files have an older format. A migration or the next start converts them."
            )
        }
    }
}

extension OfflineNode {
    func migrate(_ request: MigrationRequest) throws -> MigrationResponse {
        let arguments = JSONValue(encoding: request)
        return try call(AdminRequest(command: MigrationRequest.command, arguments: arguments)) {
            _ in
        }
        .decode()
    }
}
