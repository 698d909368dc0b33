package import ArgumentParser
package import Homeserver
import Platform
package import Primitives

/// The options that select what `warbler restore` and the option `--restore` restore.
package struct RestoreOptions: ParsableArguments, Sendable {
    /// The point in time to restore. Nil restores everything.
    @Option(
        help: ArgumentHelp(
            "Restore to this time in UTC, such as \"2026-12-24 17:30\". The "
                + "default is the end of the backup.",
            valueName: "time"
        )
    )
    package var to: String?

    /// A point in time. Keys that were destroyed after it are restored.
    @Option(
        help: ArgumentHelp(
            "Also restore the encryption keys that were destroyed after this "
                + "time (UTC), which makes erased messages readable again. You do not need --to. "
                + "Purged files are restored too, but an erased user remains deactivated. "
                + "A backup target keeps destroyed keys and purged files for 7 days.",
            valueName: "time"
        )
    )
    package var restoreKeysAsOf: String?

    /// Whether the administrator vouches that no revocation followed the end of the source.
    @Flag(
        help: """
            Keep users signed in and integrations running, and admit clients at \
            once. A sign-out, lock or hold that the backup has missed is undone.
            """
    )
    package var keepSessions = false

    /// Whether to restore a backup that lacks log entries or keys.
    @Flag(
        help: """
            Restore a damaged backup although some data is lost. Run the restore \
            without this option first, to see what is lost.
            """
    )
    package var acceptLoss = false

    /// Whether to copy the uploaded files from a remote before the node starts.
    @Flag(
        help: """
            Download all uploaded files from an rclone remote before the server \
            starts. By default, the running server downloads them in the background.
            """
    )
    package var waitForFiles = false

    /// The location of a new media store for the uploaded files.
    @Option(
        help: ArgumentHelp(
            """
            Put the uploaded files into a new media store instead of the local \
            disk. Specify an empty location as an rclone NAME:PATH or an absolute path.
            """,
            valueName: "target"
        )
    )
    package var mediaStore: String?

    /// Whether to verify the uploaded files without keeping them, as a restore drill does.
    @Flag(help: .private) package var onlyVerifyFiles = false

    /// Whether `warbler restore` has shown the state of the targets, and will take them over.
    @Flag(help: .private) package var isPlanned = false

    /// The targets that `warbler restore` has already failed to read.
    @Option(help: .private) package var skipTarget: [String] = []

    /// The later changes that are undone although a restore keeps them by default.
    @Option(
        help: ArgumentHelp(
            "With --to: also undo the later changes of this kind, or only those of "
                + "one actor, such as redaction:@eve:example.org. You can repeat the option. The "
                + "kinds are: \(RestoreOptions.discardableKinds).",
            valueName: "kind[:actor]"
        ),
        transform: { try RestoreOptions.selector($0) }
    )
    package var discard: [LaterChange.Selector] = []

    /// The time as of which the target is read. Everything that followed it is untrusted.
    @Option(
        help: ArgumentHelp(
            """
            Recover from an attack. Read a versioned S3 bucket as it was at this \
            time, and replace the server keys, which signs out all users.
            """,
            valueName: "time"
        ),
        transform: { try RestoreOptions.pastTime($0) }
    )
    package var asOf: WallTime?

    /// The untrusted changes that the restore applies.
    @Option(
        help: ArgumentHelp(
            """
            With --as-of: apply the untrusted later changes of this kind, or only \
            those that affect one subject, such as erasure:@bob:example.org. You can repeat the \
            option. --dry-run lists the changes.
            """,
            valueName: "kind[:subject]"
        ),
        transform: { try RestoreOptions.confirmation($0) }
    )
    package var confirm: [LaterChange.Selector] = []

    /// Whether to only read the source and report the later changes.
    @Flag(
        help: """
            List the changes after the time in --to and what a restore would do \
            with them, but change nothing. The server may be running.
            """
    )
    package var dryRun = false

    private static var discardableKinds: String {
        LaterChange.Kind.allCases.filter(\.isDiscardable).map(\.rawValue).joined(separator: ", ")
    }

    private static func selector(_ text: String) throws -> LaterChange.Selector {
        guard let selector = LaterChange.Selector(text), selector.kind.isDiscardable else {
            throw ValidationError(
                "Specify KIND or KIND:ACTOR with one of these kinds: \(discardableKinds). To undo "
                    + "an erasure or a purge, use --restore-keys-as-of."
            )
        }
        return selector
    }

    private static func confirmation(_ text: String) throws -> LaterChange.Selector {
        let kinds = UntrustedChanges.confirmableKinds
        guard let selector = LaterChange.Selector(text), kinds.contains(selector.kind) else {
            let names = kinds.map(\.rawValue).joined(separator: ", ")
            throw ValidationError("Specify KIND or KIND:SUBJECT with one of these kinds: \(names).")
        }
        return selector
    }

    /// Parses the value of `--as-of`. An attacker could still change the view of a future time.
    package static func pastTime(_ text: String) throws -> WallTime {
        guard let time = parseUTC(text), time > .zero, time <= .now else {
            throw ValidationError(
                "Specify an RFC 3339 time in the past, such as \(utc(WallTime.now))."
            )
        }
        return time
    }

    /// Throws a usage error if the options contradict each other.
    package func validate() throws {
        if !discard.isEmpty, to == nil { throw ValidationError("--discard requires --to.") }
        if !confirm.isEmpty, asOf == nil { throw ValidationError("--confirm requires --as-of.") }
        if keepSessions, asOf != nil {
            throw ValidationError("--keep-sessions cannot be used with --as-of.")
        }
        guard let mediaStore else { return }
        guard mediaStore.hasPrefix("/") || mediaStore.contains(":"), mediaStore.utf8.count <= 1_024,
            mediaStore.unicodeScalars.allSatisfy({ $0.value >= 0x20 })
        else {
            throw ValidationError("--media-store must be an rclone NAME:PATH or an absolute path.")
        }
    }

    /// Creates options for the argument parser to fill. Other code calls `parse`.
    package init() {}

    /// The command-line arguments that pass these options on to `warblerd`.
    package var arguments: [String] {
        var words: [String] = []
        if let to { words += ["--to", to] }
        if let restoreKeysAsOf { words += ["--restore-keys-as-of", restoreKeysAsOf] }
        if keepSessions { words.append("--keep-sessions") }
        if acceptLoss { words.append("--accept-loss") }
        if waitForFiles { words.append("--wait-for-files") }
        if let mediaStore { words += ["--media-store", mediaStore] }
        for selector in discard { words += ["--discard", selector.description] }
        if let asOf { words += ["--as-of", utc(asOf)] }
        for selector in confirm { words += ["--confirm", selector.description] }
        if dryRun { words.append("--dry-run") }
        if isPlanned { words.append("--is-planned") }
        for target in skipTarget { words.append("--skip-target=\(target)") }
        return words
    }

    /// Throws a usage error if any option is given. A command calls this if it does not restore.
    package func requireNone() throws {
        if let option = arguments.first { throw ValidationError("\(option) requires --restore.") }
    }
}
