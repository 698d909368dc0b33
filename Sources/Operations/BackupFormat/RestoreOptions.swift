package import ArgumentParser

/// The options that select what `warblerd --restore` and `warbler setup --restore` restore.
package struct RestoreOptions: ParsableArguments, Sendable {
    /// The point in time to restore. Nil restores everything.
    @Option(
        help: ArgumentHelp(
            "With --restore: restore to this time in UTC, such as \"2026-12-24 17:30\". The "
                + "default is the end of the backup.",
            valueName: "time"
        )
    )
    package var to: String?

    /// A point in time. Keys that were destroyed after it are restored.
    @Option(
        help: ArgumentHelp(
            "With --restore: also restore the encryption keys that were destroyed after this "
                + "time (UTC), which makes erased messages readable again. You do not need --to. "
                + "Purged files are restored too, but an erased user remains deactivated. "
                + "A backup target keeps destroyed keys and purged files for 7 days.",
            valueName: "time"
        )
    )
    package var restoreKeysAsOf: String?

    /// Whether to restore a backup that lacks log entries or keys.
    @Flag(
        help: """
            With --restore: restore a damaged backup although some data is lost. Run the restore \
            without this option first, to see what is lost.
            """
    )
    package var acceptLoss = false

    /// Creates options for the argument parser to fill. Other code calls `parse`.
    package init() {}

    /// The command-line arguments that pass these options on to `warblerd`.
    package var arguments: [String] {
        var words: [String] = []
        if let to { words += ["--to", to] }
        if let restoreKeysAsOf { words += ["--restore-keys-as-of", restoreKeysAsOf] }
        if acceptLoss { words.append("--accept-loss") }
        return words
    }

    /// Throws a usage error if any option is given. A command calls this if it does not restore.
    package func requireNone() throws {
        if let option = arguments.first { throw ValidationError("\(option) requires --restore.") }
    }
}
