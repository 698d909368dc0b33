import AdminProtocol
import ArgumentParser
import BackupFormat
import Glibc
import MatrixModel
import Platform

/// The options of `warbler setup` that take a node's data from a cluster or from a backup.
struct DataSource: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Join a cluster with a token from `warbler cluster add`. Specify - to read the token "
                + "from standard input.",
            valueName: "token"
        )
    )
    var join: String?

    @Option(
        help: ArgumentHelp(
            "With --join: the address at which other nodes reach this machine. The default is the "
                + "source address of the join request.",
            valueName: "host[:port]"
        )
    )
    var address: String?

    @Option(
        help: ArgumentHelp(
            "Restore a backup into an empty data directory. The value is the recovery file.",
            valueName: "file"
        ),
        transform: fullPath
    )
    var restore: String?

    @Option(
        help: ArgumentHelp(
            "With --restore: the snapshot or backup target. The default is the target in the "
                + "recovery file that has the newest data. With --join: a snapshot to load first, "
                + "so that less data is copied over the network.",
            valueName: "source"
        ),
        transform: { RecoveryFile.remote(of: $0) == nil ? fullPath($0) : $0 }
    )
    var from: String?

    @OptionGroup(title: "Options for --restore") var restoreOptions: RestoreOptions

    @Option(
        help: ArgumentHelp(
            "With --join and --from: the recovery file that decrypts the snapshot.",
            valueName: "file"
        ),
        transform: fullPath
    )
    var recoveryFile: String?

    var isGiven: Bool { join != nil || restore != nil }

    func validate() throws {
        try require(join == nil || restore == nil, "--restore cannot be used with --join.")
        if restore == nil { try restoreOptions.requireNone() }
        try require(from == nil || isGiven, "--from requires --restore or --join.")
        try require(
            address == nil || join != nil,
            "--address requires --join. For an existing node, run `warbler cluster address`."
        )
        try require(
            (join != nil && from != nil) == (recoveryFile != nil),
            "--join with --from requires --recovery-file, which has no other use."
        )
    }

    /// What the data says about the configuration that it needs.
    struct Fetched {
        let name: String
        let partitions: Int64
        /// The security settings that were stricter before the restore.
        let stricterSettings: Settings
        /// The latest settings in the backup.
        let originalSettings: Settings
    }

    /// Joins the cluster or restores the backup. Both resume an interrupted attempt.
    ///
    /// - Parameter daemon: The command that runs `warblerd` with the new configuration.
    func fetch(with daemon: [String]) throws -> Fetched {
        if join == "-", isatty(STDIN_FILENO) == 1 { Terminal.note("Join token: ") }
        // The token goes through standard input, because other users can see arguments.
        let token = join == "-" ? readLine() ?? "" : join
        let options = [
            ("--join", token.map { _ in "-" }), ("--advertise-address", address),
            ("--recovery-file", recoveryFile), ("--restore", restore), ("--from", from),
        ]
        var arguments = daemon + options.flatMap { name, value in value.map { [name, $0] } ?? [] }
        arguments += restoreOptions.arguments
        let line = try output(of: arguments, input: token ?? "").split(separator: "\n").last ?? ""
        guard case .result(let result)? = try? AdminReply(line: Array(line.utf8)),
            let name = result["server_name"]?.string, let partitions = result["partitions"]?.integer
        else {
            throw SetupError(
                "The setup stopped because of the error above. The configuration is unchanged."
            )
        }
        if restore == nil {
            Terminal.show("This machine has joined the cluster of \(name).")
        } else if !restoreOptions.dryRun || !restoreOptions.isPlanned {
            Terminal.show(Self.report(result, name: name))
        }
        func settings(_ key: String) -> Settings {
            Settings((result[key]?.members ?? []).map { ($0.key, $0.value.string ?? "") }) { $1 }
        }
        return Fetched(
            name: name,
            partitions: partitions,
            stricterSettings: settings("stricter_settings"),
            originalSettings: settings("original_settings")
        )
    }

    /// Runs a program and returns its standard output. Its errors go to the terminal.
    private func output(of arguments: [String], input: String) throws -> String {
        let (reader, writer) = try Subprocess.makePipe()
        defer { close(reader) }
        // A token is much smaller than the buffer of a pipe.
        let bytes = Array(input.utf8.prefix(4_000))
        _ = write(writer, bytes, bytes.count)
        close(writer)
        let (child, output) = try Subprocess.startPiped(arguments, input: .descriptor(reader))
        defer { child.wait() }
        return readToEnd(output)
    }

    private static func report(_ result: JSONValue, name: String) -> String {
        func time(_ key: String) -> String? {
            result[key]?.integer.map { Report.time(milliseconds: $0) }
        }
        guard result["dry_run"]?.bool != true else {
            return
                "Dry run: \(name) can be restored to \(time("timestamp") ?? ""). Nothing was changed."
        }
        let keys = (result["restored_keys"]?.elements ?? []).compactMap(\.string)
        let entries = result["entries"]?.integer ?? 0
        let lines: [String?] = [
            "Restored \(name) to \(time("timestamp") ?? "") (\(entries) log entries).",
            time("excluded_until").map {
                "Later changes, up to \($0), were not restored and remain in the backup."
            },
            keys.isEmpty
                ? nil
                : "Restored these destroyed keys, so their data is readable again: "
                    + keys.joined(separator: " "),
            result["background_files"]?.integer.flatMap {
                $0 > 0
                    ? "The server downloads \(counted($0, "file")) in the background. See `warbler status`."
                    : nil
            },
            result["restored_files"]?.integer.flatMap {
                $0 > 0 ? "Restored \(counted($0, "file")) that had been purged." : nil
            },
        ]
        return lines.compactMap { $0 }.joined(separator: "\n")
    }
}
