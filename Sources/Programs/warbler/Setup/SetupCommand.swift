import ArgumentParser
import BackupFormat
import Configuration
import Glibc
import Platform

/// The `warbler setup` command, which installs and controls the server on this machine.
struct SetupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "setup",
        abstract: "Install, start, stop or uninstall the server on this machine.",
        discussion: """
            The first run writes the configuration and the root key, starts the server, and prints \
            a link that creates the first owner. On a terminal, it asks for the server name, the \
            public URL, TLS, the backup and encryption unless they are given as options. \
            Otherwise, the default is a trial server named `localhost`.

            Any other server needs --backup or --no-backup. Its root key is sealed with the TPM. \
            Without a TPM, the key must be on another device than the data; see --root-key.

            A later run starts the server if it is stopped, and restarts it if the program or the \
            configuration has changed. Server options are saved, so you need them only once.

            If the program has changed, each running node is upgraded behind `warbler cluster \
            can-stop --wait` and `warbler cluster check`. If a node fails the check, the command \
            exits with status 1. For programs that were built from source, it first rolls back to \
            the previous programs. See `warbler guide Upgrade`.

            If root runs the command, the server runs as the user `warbler`, under systemd where \
            available, with its files in /etc/warbler and /var/lib/warbler. For any other user, it \
            runs in the background with its files in ~/.config/warbler and ~/.local/share/warbler. \
            Programs that were built from source are copied to /usr/local/bin or ~/.local/bin.
            """
    )

    /// An operation on an existing installation.
    enum Action: String, EnumerableFlag {
        case status, stop, logs, uninstall

        static func help(for value: Action) -> ArgumentHelp? {
            switch value {
            case .status: "Show whether the server is running. Exit with status 3 if it is not."
            case .stop: "Stop the server."
            case .logs: "Show the last 100 log lines, and follow the log on a terminal."
            case .uninstall:
                "Stop and disable the server, and remove the programs that this command copied."
            }
        }
    }

    @OptionGroup(title: "Server options") var server: ServerOptions
    @OptionGroup(title: "Protection options") var protection: ProtectionOptions
    @OptionGroup(title: "Join and restore options") var source: DataSource

    @Flag var action: Action?

    @Flag(
        help: """
            With --uninstall: delete the data, configuration, root key and log instead of the \
            programs. In a terminal, the command asks first.
            """
    )
    var purge = false

    @Option(
        help: ArgumentHelp(
            "Keep a separate installation, with its data and log, in this directory. It does not "
                + "use systemd, but shares the installed programs and the user `warbler` with other "
                + "installations. Repeat the option in every later command.",
            valueName: "directory"
        ),
        transform: fullPath
    )
    var configDir: String?

    @Option(
        help: ArgumentHelp(
            "The user name of the first owner.",
            valueName: "name"
        )
    )
    var owner = "admin"

    @Option(help: "Whether new private rooms are end-to-end encrypted. It is stored as a policy.")
    var encryption: EncryptionChoice?

    @Option(
        help: ArgumentHelp(
            "Run a trial cluster of 1 to 7 nodes on this machine, on consecutive client ports. A "
                + "smaller number does not remove nodes.",
            valueName: "count"
        )
    )
    var nodes: Int?

    @Option(
        help: ArgumentHelp(
            "Run a trial cluster with these regions, such as eu,us,asia. The first is the home "
                + "region. With three or more regions, each gets one node and the survival goal "
                + "is `region`. Otherwise each gets three nodes and the goal is `zone`.",
            valueName: "names"
        ),
        transform: { try TrialRegions($0) }
    )
    var regions: TrialRegions?

    @Option(
        help: ArgumentHelp(
            "The time for which an upgraded node must stay healthy.",
            valueName: "seconds"
        )
    )
    var observe = 60

    func validate() throws {
        try require((1...3_600).contains(observe), "--observe must be from 1 to 3600 seconds.")
        let sizes = (regions?.nodesMin ?? 1)...TrialCluster.sizeMax
        try require(
            nodes.map(sizes.contains) ?? true,
            "--nodes must be a number from \(sizes.lowerBound) to \(sizes.upperBound)."
        )
        try require(
            regions == nil || (server.region ?? server.zone ?? source.join) == nil,
            "--regions cannot be used with --region, --zone or --join."
        )
        try require(
            action == nil || !source.restoreOptions.dryRun,
            "--dry-run cannot be used with --\(action?.rawValue ?? "")."
        )
        try require(
            protection.backup == nil || !source.isGiven,
            "--backup cannot be used with --join or --restore, which keep the existing targets."
        )
        try require(!purge || action == .uninstall, "--purge requires --uninstall.")
        try require(
            server.serverName == nil || !source.isGiven,
            "--server-name cannot be used with --join or --restore, which keep the existing name."
        )
    }

    func run() throws {
        umask(0o077)
        let installation = try Installation(directory: configDir)
        let cluster = TrialCluster(first: installation, regions: regions)
        switch action {
        case .status: try cluster.showStatus()
        case .logs: try installation.showLog()
        case .stop:
            try cluster.stop()
            Terminal.show("Warbler is stopped. To start it, run `\(installation.setupCommand)`.")
        case .uninstall: try uninstall(cluster)
        case nil where source.restoreOptions.dryRun:
            let file =
                installation.isConfigured ? ["--config", installation.configurationFile] : []
            _ = try source.fetch(with: [OfflineNode.daemonPath] + file)
        case nil:
            let configuration = try start(cluster)
            SetupSummary(cluster: cluster, configuration: configuration).show(owner: owner)
            guard let recoveryFile = source.restore else { return }
            try BackupRestart(
                recoveryFile: recoveryFile,
                options: source.restoreOptions,
                installation: installation,
                socket: configuration.adminSocketPath
            ).run()
        }
    }

    /// Installs and starts the nodes, and returns the configuration of the first one.
    func start(_ cluster: TrialCluster, asking: Bool = true) throws -> Configuration {
        let installation = cluster.first
        var server = server
        if let location = regions?.location(of: 1) {
            server.region = location.region
            server.zone = location.zone
        }
        if asking, !installation.isConfigured, isatty(STDIN_FILENO) == 1 {
            try server.askForMissingValues(includingName: !source.isGiven)
            try server.offerWebClient(in: installation)
        }
        let planned = try Installer(installation, server, source).planned
        let protection = try Protection(protection, for: planned, in: installation, from: source)
        let installer = try Installer(installation, server, source, keyPlace: protection.keyPlace)
        try installer.checkRequirements(adding: protection.problems)
        if installation.isRoot { try ServiceUser.createIfMissing() }
        try installation.createDirectory(installation.directory, for: .reading)
        try installation.lock()
        try installation.migrateIfNeeded()
        try RollingUpgrade(cluster: cluster, observeSeconds: observe).run()
        try protection.prepareBackup()
        let configuration = try installer.install()
        let usesCertbot = installation.isSystemWide && Certbot.isUsed(by: configuration)
        if usesCertbot { try Certbot.configureRenewal(for: configuration) }
        try installation.startOrRestart(configuration)
        if server.behindProxy || server.tlsCert != nil, !usesCertbot {
            try Certbot.forget(installation)
        }
        if server.webClient.path != nil,
            configuration.webClient.directory != installation.webClientDirectory
        {
            try removeTree(installation.webClientDirectory)
        }
        try cluster.start(size: nodes ?? regions?.nodesMin ?? 1, like: configuration)
        try protection.startBackup(configuration)
        let choice = encryption ?? (source.isGiven ? nil : EncryptionChoice.ask(for: configuration))
        try choice?.store(in: configuration)
        return configuration
    }

    private func uninstall(_ cluster: TrialCluster) throws {
        let installation = cluster.first
        if purge, isatty(STDIN_FILENO) == 1 {
            try Terminal.confirm(
                "Permanently delete the data and the root key of the node on this machine?",
                cancelled: "Cancelled. Nothing was deleted."
            )
        }
        if exists(installation.directory) { try installation.lock() }
        try cluster.stop()
        if installation.usesSystemd { try runTool(["systemctl", "disable", "warbler"]) }
        guard purge else {
            if configDir == nil { try Programs.remove(for: installation) }
            return Terminal.show(
                "Uninstalled Warbler. Its data is kept, and its configuration and root key remain "
                    + "in \(installation.directory)."
            )
        }
        for number in cluster.numbers { try cluster.purge(number) }
        try Certbot.forget(installation)
        try installation.purge()
        Terminal.show("Uninstalled Warbler and deleted its data, configuration and logs.")
    }
}

/// Throws a usage error unless the condition holds.
func require(_ condition: Bool, _ message: String) throws {
    guard condition else { throw ValidationError(message) }
}
