import AdminProtocol
import ArgumentParser
import BackupFormat
import Configuration
import Glibc
import Platform

/// The options of `warbler setup` that protect a new server from the loss or theft of its disk.
struct ProtectionOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Start a backup to this directory or rclone remote (NAME:PATH). A new server needs "
                + "this option or --no-backup, unless its name is `localhost`.",
            valueName: "target"
        )
    )
    var backup: String?

    @Flag(help: "Create a server without a backup. If its disks fail, all data is lost.")
    var noBackup = false

    @Option(
        help: ArgumentHelp(
            "Create the root key of a new node in this file on another device, instead of sealing "
                + "it with the TPM. Specify `data-disk` to accept that a stolen disk can be "
                + "decrypted. A trial on `localhost` and a restore do not need this option.",
            valueName: "file"
        ),
        transform: { try RootKeyPlace($0) }
    )
    var rootKey: RootKeyPlace?

    func validate() throws {
        try require(backup == nil || !noBackup, "Use only one of --backup and --no-backup.")
        try require(backup != "", "--backup must be a directory or an rclone remote.")
    }
}

/// The backup and the place of the root key for one run of `warbler setup`.
struct Protection {
    private let installation: Installation
    private let isJoining: Bool
    /// Whether the server needs a backup or an explicit refusal.
    private let needsDecision: Bool
    private var target: String?
    private(set) var keyPlace = RootKeyPlace.dataDisk
    /// The requirements that neither the options nor the answers on a terminal have met.
    private(set) var problems: [String] = []

    /// Makes the decisions, and asks on a terminal for missing ones. Changes nothing.
    init(
        _ options: ProtectionOptions,
        for planned: Configuration,
        in installation: Installation,
        from source: DataSource
    ) throws {
        self.installation = installation
        isJoining = source.join != nil
        // A node that joins or restores can have a copy of another node's configuration.
        let isNew =
            (!installation.isConfigured || source.isGiven)
            && DataDirectoryContent(of: planned.data.directory) != .server
        let isProduction = !source.isGiven && planned.server.name != "localhost"
        // After a failed attempt, the administrator may have run `warbler backup start`.
        let isPending =
            exists(installation.backupMarker)
            && (try? planned.call(\.backupStatus, NoArguments()))?.targets.isEmpty != false
        needsDecision = isProduction && (isNew || isPending)
        try chooseTarget(options, data: planned.data.directory)
        guard planned.keys.provider == .file else { return }
        if isNew, isProduction || source.isGiven || options.rootKey != nil {
            // In a disaster, no further question may delay the restore.
            let isOptional = source.restore != nil && options.rootKey == nil
            try chooseKeyPlace(options.rootKey, for: planned, isOptional: isOptional)
        } else if let path = options.rootKey?.path, !installation.isConfigured {
            keyPlace = .file(path)
        } else if let path = options.rootKey?.path, path != planned.keys.path {
            problems.append(
                "--root-key does not move an existing key. See `warbler guide "
                    + "Security#move-the-root-key`."
            )
        }
    }

    private mutating func chooseTarget(_ options: ProtectionOptions, data: String) throws {
        var given = options.backup
        if given == nil, needsDecision, !options.noBackup {
            guard isatty(STDIN_FILENO) == 1 else {
                return problems.append(
                    "The server has no backup. Add --backup with a directory on another machine or "
                        + "an rclone remote (NAME:PATH). To run without a backup, add --no-backup."
                )
            }
            Terminal.note(
                "Where does the backup go? Enter a directory that is mounted from another machine, "
                    + "or an rclone\nremote as NAME:PATH. With `none`, a disk failure loses all data.\n"
            )
            let answer = try askOnTerminal("Backup target")
            given = answer == "none" ? nil : answer
        }
        guard let given else { return }
        let (name, access) = try resolveTarget(given, of: "backup target")
        target = name
        if let access {
            // The server makes the same check, but accepts a target that it already has.
            guard needsDecision else { return }
            do { try RemoteSettings(section: access).checkSuitsNewTarget() } catch {
                problems.append("Cannot use the backup target \(name): \(error).")
            }
        } else if (name + "/").hasPrefix(data + "/") {
            problems.append("The backup target \(name) must be outside the data directory.")
        } else if let problem = installation.visibilityProblem(of: name) {
            problems.append(problem)
        } else if !exists(name), Glibc.access(existingAncestor(of: name), W_OK) != 0 {
            problems.append("You do not have permission to create the backup target \(name).")
        }
    }

    private mutating func chooseKeyPlace(
        _ given: RootKeyPlace?,
        for planned: Configuration,
        isOptional: Bool
    ) throws {
        switch RootKeyPlace.choose(given: given, for: planned) {
        case .success(let place): keyPlace = place
        case .failure where isOptional: break
        case .failure(let error) where isatty(STDIN_FILENO) == 1:
            Terminal.note(
                "\(error)\nEnter the path of a key file on another device, or `data-disk` to accept "
                    + "the risk.\n"
            )
            let answer = try askOnTerminal("Root key")
            try chooseKeyPlace(try? RootKeyPlace(answer), for: planned, isOptional: false)
        case .failure(let error):
            problems.append(
                "\(error) Add --root-key FILE with a path on another device. To accept the risk of "
                    + "a stolen disk, add --root-key data-disk."
            )
        }
    }

    /// Prepares the target before the server is created or started.
    func prepareBackup() throws {
        guard let target else {
            unlink(installation.backupMarker)
            return
        }
        if needsDecision { try writeFile("", to: installation.backupMarker, mode: 0o600) }
        guard RecoveryFile.remote(of: target) == nil else { return }
        // The files in a directory that is in use keep their owner.
        if (try? fileNames(in: target))?.allSatisfy({ $0 == "lost+found" }) ?? !exists(target) {
            try createDirectories(target, mode: 0o700)
            // A file server can refuse this and still let the server write.
            if installation.isRoot, let user = ServiceUser.current {
                lchown(target, user.id, user.group)
            }
        }
        if try installation.allowWrites(toBackups: [target]) { try installation.stop() }
    }

    /// Starts the backup of a server that is ready. A node that has joined gets access to the
    /// targets of its cluster.
    func startBackup(_ configuration: Configuration) throws {
        guard target != nil || isJoining && installation.usesSystemd else { return }
        let active = try configuration.call(\.backupStatus, NoArguments()).targets.map(\.target)
        guard let target else {
            guard try installation.allowWrites(toBackups: active) else { return }
            try installation.stop()
            try installation.startOrRestart(configuration, quietly: true)
            return try installation.waitUntilReady(configuration)
        }
        // Without the recovery file of the running backup, a further target would get another key.
        if active.isEmpty || exists(installation.recoveryFile) {
            let options = [
                "--recovery-file", installation.recoveryFile, "--socket",
                configuration.adminSocketPath,
            ]
            do { try BackupStart.parse(options + ["--", target]).run() } catch {
                if !(error is ExitCode) { Terminal.printError("\(error)") }
                throw SetupError(
                    "The server is running, but its backup did not start. Fix the cause, and run "
                        + "`\(installation.setupCommand) --backup TARGET`."
                )
            }
        } else if !active.contains(target) {
            Terminal.show(
                "The server already has a backup. To add \(target), run `warbler backup start`."
            )
        }
        unlink(installation.backupMarker)
    }
}
