import AdminProtocol
import Configuration

extension Installation {
    /// Stops a single node whose data directory needs a migration, and migrates it. The nodes of a
    /// cluster must all be stopped first, which is left to the administrator.
    func migrateIfNeeded() throws {
        guard isConfigured, exists(try configuration().data.directory + "/identity") else { return }
        let node = OfflineNode(configurationFile: configurationFile)
        var query = MigrationRequest()
        query.dryRun = true
        // A directory that cannot be read fails at the start, with a better message.
        guard let found = try? node.migrate(query), found.needed else { return }
        guard found.otherNodes == 0 else {
            throw SetupError(
                "The cluster's data needs a migration. Nothing was changed. Stop all nodes with "
                    + "`\(setupCommand) --stop`, run `warbler migrate --config FILE` for each node, "
                    + "and then run this command again. See `warbler guide Upgrade`."
            )
        }
        try stop()
        do { _ = try node.migrate(MigrationRequest()) } catch AdminClient.Problem.refused(
            let failure
        ) {
            throw SetupError("The server is stopped, and its migration failed. \(failure.message)")
        }
        Terminal.show(MigrateCommand.notice)
    }
}
