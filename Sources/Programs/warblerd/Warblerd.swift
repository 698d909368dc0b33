import AdminAPI
import AdminProtocol
import ArgumentParser
import BackupFormat
import BackupService
import ClusterService
import Configuration
import Egress
import Glibc
import IdentityProviders
import KeyFiles
import MatrixModel
import NodeStorage
import Observability
import Primitives

/// The `warblerd` command. It parses the arguments, then runs a node or a single offline operation.
@main
struct Warblerd: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "warblerd",
        abstract: "Run one node of a Warbler Matrix homeserver.",
        discussion: """
            On SIGTERM or SIGINT, the node completes the requests in flight and stops. On SIGHUP, \
            it reloads the TLS certificate, its private key and `logging.level`, and reopens the \
            log file. The node also reloads the certificate and key when their files change.

            Exit status:
              0   The node stopped normally, or the command succeeded.
              64  The command line is invalid.
              74  Storage failed or is corrupt.
              75  A temporary error occurred. Try again later.
              77  The cluster rejected the join request.
              78  The configuration or the keys are invalid.
            """,
        version: BuildInfo.versionLine(of: "warblerd")
    )

    @Option(
        help: ArgumentHelp(
            "Read the configuration from this YAML file. Without this option, warblerd reads no "
                + "file and uses the default values, the environment variables and --set.",
            valueName: "file"
        )
    )
    var config: String?

    @Option(
        name: .customLong("set"),
        help: ArgumentHelp(
            "Override a setting of the configuration file. You can repeat this option.",
            valueName: "section.key=value"
        )
    )
    var settings: [String] = []

    @Flag(help: "Validate the configuration, print any errors and exit.")
    var checkConfig = false

    @Flag(help: "Print a commented configuration file with all default values and exit.")
    var printDefaultConfig = false

    @Flag(
        name: .customLong("init"),
        help: """
            Initialise an empty data directory as a new server and exit. A directory that is \
            already initialised is not changed. With `cluster.seeds`, run this once on the first \
            seed, which may already be waiting for the other seeds.
            """
    )
    var initialise = false

    @Flag(
        help: """
            Run in benchmark mode, which lifts the rate limits, connection limits and daily \
            quotas, and listens only on loopback addresses. A data directory created in this mode \
            cannot be used without --bench.
            """
    )
    var bench = false

    @Flag(
        help: """
            Accept the `testing` settings, which shorten retention periods and other intervals \
            for automated tests. Never use this option in production. The environment variable \
            WARBLER_ALLOW_TESTING_SETTINGS=1 has the same effect.
            """
    )
    var allowTestingSettings = false

    @Option(
        help: ArgumentHelp(
            "Join an existing cluster, print the result as JSON and exit.",
            discussion: "The data directory must be empty. Run `warbler cluster add` on a cluster "
                + "member to get a join token. Specify - to read the token from standard input.",
            valueName: "token"
        )
    )
    var join: String?

    @Option(
        help: ArgumentHelp(
            "With --join: the address at which other nodes connect to this node.",
            discussion: "The default is the source address of the join request. "
                + "`warbler setup` passes its --address option to this option.",
            valueName: "host[:port]"
        )
    )
    var advertiseAddress = ""

    @Option(
        help: ArgumentHelp(
            "Restore a backup into the empty data directory, print the result as JSON "
                + "and exit.",
            discussion: "The value is the recovery file. The restored node is a single-node "
                + "cluster, which other nodes can then join.",
            valueName: "file"
        )
    )
    var restore: String?

    @Option(
        help: ArgumentHelp(
            """
            With --restore: the snapshot file or backup target (a directory or an rclone \
            NAME:PATH) to restore from. Defaults to the target in the recovery file that has \
            the newest data. With --join: a snapshot file that provides the initial data, so \
            that less data is sent over the network.
            """,
            valueName: "source"
        )
    )
    var from: String?

    @OptionGroup(title: "Options for --restore") var restoreOptions: RestoreOptions

    /// The subject of `warbler export`, which passes the output file as descriptor 3.
    @Option(help: .private) var export: String?

    @Option(
        help: ArgumentHelp(
            "With --join and --from: the recovery file that decrypts the snapshot.",
            valueName: "file"
        )
    )
    var recoveryFile: String?

    @Option(
        help: ArgumentHelp(
            "Run one administration command on the data directory of a stopped node and exit. "
                + "The warbler CLI uses this option internally for log.verify, log.inspect, "
                + "log.accept-loss, rebuild, migrate and ldap.check. Use the CLI instead, for "
                + "example `warbler log verify --config FILE`.",
            valueName: "command"
        )
    )
    var offline: String?

    @Option(
        help: ArgumentHelp(
            "With --offline: the arguments of the command, as a JSON object such as "
                + "{\"partition\":3}. The warbler CLI builds this internal value from its own "
                + "options, so you do not need to write it.",
            valueName: "json"
        )
    )
    var arguments = "{}"

    mutating func run() throws {
        if printDefaultConfig {
            print(Configuration.defaultText)
            return
        }
        let loaded = try load()
        if checkConfig {
            print("The configuration is valid.")
            return
        }
        if restore == nil { try restoreOptions.requireNone() }
        if export != nil, restore == nil || from == nil {
            throw ValidationError("--export requires --restore and --from.")
        }
        hardenProcess()
        let mode = StoreMode(isBench: bench)
        do {
            let isServing = !initialise && (join ?? restore ?? offline) == nil
            try switchToOwnerOfData(loaded, isServing: isServing)
            if initialise, !loaded.cluster.seeds.isEmpty {
                try SeedBootstrap.permitCreation(loaded, mode)
            } else if initialise {
                try NodeFiles.claim(loaded, mode, initialises: true)
            } else if let join {
                var cluster = JoinCluster(
                    configuration: loaded,
                    mode: mode,
                    token: join,
                    host: advertiseAddress
                )
                if let from {
                    guard let recoveryFile else {
                        throw ValidationError("--join with --from requires --recovery-file.")
                    }
                    cluster.snapshot = (from, recoveryFile)
                }
                print(AdminReply.result(try cluster.run()).line)
            } else if let restore {
                try runRestore(with: restore, loaded, mode)
            } else if let offline {
                guard try runOffline(offline, loaded, mode) else { throw ExitCode(1) }
            } else {
                let again = self
                let kept = try keptSettings(in: loaded.data.directory)
                try Service(loaded.narrowed(by: kept), mode) { try again.read().narrowed(by: kept) }
                    .run()
                RecoveredDirectory.restartIfPending(in: loaded.data.directory)
            }
        } catch let failure as StartFailure {
            writeError(failure.description)
            throw ExitCode(failure.exitStatus)
        }
    }

    /// Returns the stricter settings that a restore has found in the backup.
    private func keptSettings(in directory: String) throws -> [ByteString: String] {
        do { return try RestoreNotes.read(in: directory)?.settings ?? [:] } catch {
            throw StartFailure(
                .diskIO,
                "Cannot read \(directory)/\(RestoreNotes.fileName): \(error). Check the security "
                    + "settings in the configuration, and then delete that file."
            )
        }
    }

    private func runRestore(
        with file: String,
        _ configuration: Configuration,
        _ mode: StoreMode
    ) throws {
        let cluster = RestoreCluster(
            configuration: configuration,
            mode: mode,
            recoveryFile: file,
            location: from,
            options: restoreOptions
        )
        guard let export, let from else { return try cluster.run() }
        try SnapshotExporter.run(
            export,
            from: from,
            with: cluster,
            in: configuration.data.directory
        )
    }

    /// Runs the command of `--offline` and returns whether it succeeded.
    private func runOffline(
        _ name: String,
        _ configuration: Configuration,
        _ mode: StoreMode
    ) throws -> Bool {
        let parsed: JSONValue
        do { parsed = try JSONValue(adminText: arguments) } catch {
            throw ValidationError("--arguments is not valid JSON: \(error)")
        }
        guard name == "ldap.check" else {
            return try OfflineCommand(name: name, arguments: parsed).run(configuration, mode)
        }
        guard let settings = LDAPSettings(configuration.ldap) else {
            throw ValidationError("LDAP is not configured. Set `ldap.uris`.")
        }
        return OfflineCommand.checkLDAP(settings)
    }

    private func load() throws -> Configuration {
        do { return try read() } catch let errors as ConfigurationErrors {
            writeError(errors.description)
            throw ExitCode(78)
        }
    }

    private func read() throws -> Configuration {
        var overrides: [(key: String, value: String)] = []
        for setting in settings {
            guard let equals = setting.firstIndex(of: "=") else {
                throw ValidationError(
                    "Invalid value '\(setting)' for --set. Use the form SECTION.KEY=VALUE."
                )
            }
            overrides.append(
                (String(setting[..<equals]), String(setting[setting.index(after: equals)...]))
            )
        }
        var loaded = try Configuration.load(
            file: config,
            environment: environment(),
            overrides: overrides,
            // Offline commands run no background work, and the CLI starts them without this option.
            rejectsTestingSettings: offline == nil && !allowTestingSettings
        )
        if bench {
            guard loaded.listen.allSatisfy(\.isLoopback) else {
                throw ValidationError(
                    "--bench requires that all listen addresses are loopback addresses."
                )
            }
            loaded.liftLimitsForBench()
        }
        EgressPolicy(loaded.outbound).applyToChildProcesses()
        return loaded
    }

    private func environment() -> [String: String] {
        var found: [String: String] = [:]
        var entry = environ
        while let pointer = entry.pointee {
            let text = String(cString: pointer)
            if let equals = text.firstIndex(of: "=") {
                found[String(text[..<equals])] = String(text[text.index(after: equals)...])
            }
            entry += 1
        }
        return found
    }
}

/// Disables core dumps, which could contain keys. Also raises the open file limit and ignores
/// SIGPIPE.
private func hardenProcess() {
    if !ProcessMemory.forbidDumps() {
        writeError(
            "Warning: cannot disable core dumps for this process. A core dump could contain encryption keys."
        )
    }
    var none = rlimit(rlim_cur: 0, rlim_max: 0)
    setrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &none)
    var files = rlimit()
    if getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &files) == 0 {
        files.rlim_cur = files.rlim_max
        setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &files)
    }
    signal(SIGPIPE, SIG_IGN)
}
