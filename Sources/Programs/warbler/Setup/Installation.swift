import AdminProtocol
import Configuration
import Glibc
import KeyFiles
import Platform

/// The locations of one node's files on this machine.
struct Installation {
    /// The directory of the configuration file and the root key.
    let directory: String
    /// The data directory, unless the configuration names another.
    let defaultData: String
    /// The admin socket of a new configuration. Nil places it in the data directory.
    let defaultSocket: String?
    /// The output of a server that does not run under systemd.
    let logFile: String
    let pidFile: String
    /// Whether this is the installation that commands find without an option.
    let isDefault: Bool

    static let systemDirectory = "/etc/warbler"

    var isRoot: Bool { geteuid() == 0 }
    var isSystemWide: Bool { isRoot && isDefault }
    var configurationFile: String { directory + "/warbler.yaml" }
    /// A file that exists from the first restart of an upgrade until it or its rollback is complete.
    var upgradeMarker: String { directory + "/upgrade-in-progress" }
    /// A file that exists from the creation of a server until the backup that it needs has started.
    var backupMarker: String { directory + "/backup-pending" }
    /// The recovery file of `--backup`, until the administrator has moved it to another machine.
    var recoveryFile: String { directory + "/warbler-recovery.txt" }
    /// The copy of the release that `--web-client` names.
    var webClientDirectory: String {
        isSystemWide ? "/usr/local/share/warbler-web-client" : directory + "/web-client"
    }
    var isConfigured: Bool { exists(configurationFile) }
    var setupCommand: String { "warbler setup" + (isDefault ? "" : " --config-dir \(directory)") }
    /// The option with which other commands reach this installation, with a leading space.
    var configOption: String { isDefault ? "" : " --config " + shellQuoted(configurationFile) }

    /// Loads and validates the configuration, or the defaults if there is none, with changes.
    func configuration(with settings: Settings = [:]) throws -> Configuration {
        var defaults = ["data.directory": defaultData, "keys.path": directory + "/root.key"]
        defaults["admin.socket_path"] = defaultSocket
        let all = isConfigured ? settings : defaults.merging(settings) { $1 }
        do {
            return try Configuration.load(
                file: isConfigured ? configurationFile : nil,
                overrides: all.sorted { $0.key < $1.key }
            )
        } catch {
            throw Outcome.fail("The configuration is invalid:\n\(error)", Outcome.configuration)
        }
    }

    /// The access that the server needs to a directory.
    enum Access { case reading, writing }

    /// Creates a directory that the server can use, together with its ancestors.
    func createDirectory(_ path: String, for access: Access) throws {
        let isNew = !exists(path)
        try createDirectories(path, mode: isRoot && access == .reading ? 0o750 : 0o700)
        guard isRoot, let user = ServiceUser.current else { return }
        switch access {
        case .reading where isNew: try runTool(["chgrp", "\(user.group)", path])
        case .writing where fileStatus(path)?.st_uid != user.id:
            // The service user could point a link in its own directory at any other directory.
            guard fileStatus(parent(of: path))?.st_uid != user.id else {
                throw SetupError(
                    "The user `\(ServiceUser.name)` owns the parent of \(path) but not the "
                        + "directory itself. Check that it is not a link, and change its owner."
                )
            }
            try runTool(["chown", "-R", "\(user.id):\(user.group)", path + "/"])
        default: break
        }
    }

    /// Excludes other runs of `warbler setup` until this process exits.
    func lock() throws {
        guard flock(open(directory, O_RDONLY | O_CLOEXEC), LOCK_EX | LOCK_NB) == 0 else {
            throw SetupError(
                "Another `warbler setup` is using \(directory). Wait for it to finish."
            )
        }
    }

    /// Deletes the data, configuration, root key and log of a stopped node.
    func purge() throws {
        let data = try configuration().data.directory
        let content = DataDirectoryContent(of: data)
        guard content != .foreign else {
            throw SetupError("\(data) is not a Warbler data directory. No data was deleted.")
        }
        // The directory itself can be a mount point.
        for name in try fileNames(in: data) where name != "lost+found" {
            try removeTree("\(data)/\(name)")
        }
        for path in Self.unitFiles + [Certbot.webroot] where isSystemWide { try removeTree(path) }
        try removeTree(webClientDirectory)
        let logs = parent(of: logFile)
        let files = try fileNames(in: logs).map { "\(logs)/\($0)" }.filter { $0.hasPrefix(logFile) }
        for file in files + [configurationFile, configurationFile + ".before"] { unlink(file) }
        for marker in [upgradeMarker, backupMarker] { unlink(marker) }
        // A later server in this directory needs a recovery file of its own.
        if case let copy = "\(recoveryFile).\(time(nil))", rename(recoveryFile, copy) == 0 {
            Terminal.show("The recovery file is kept as \(copy), because the backup needs it.")
        }
        var key = directory + "/root.key"
        if let sealed = SealedRootKey(at: key) {
            for path in [sealed.memoryPath, key] { unlink(path) }
            key = sealed.sealedPath
        }
        if content == .nothing, exists(key) {
            // The data may be on a disk that is not mounted, and only this key decrypts it.
            let copy = "\(key).\(time(nil))"
            guard rename(key, copy) == 0 else { throw SetupError(cannot: "rename \(key)") }
            Terminal.show(
                "\(data) is empty, so the root key is kept as \(copy). Delete that file if its "
                    + "data no longer exists."
            )
        }
        unlink(key)
        for path in [data, defaultSocket.map(parent) ?? data, logs, directory] { rmdir(path) }
    }
}

extension Installation {
    /// Selects the installation in `directory`, or the default installation of the current user.
    init(directory: String?) throws {
        func base(_ variable: String, _ fallback: String) -> String {
            (environmentValue(variable) ?? "\(homeDirectory)/\(fallback)") + "/warbler"
        }
        let standard = geteuid() == 0 ? Self.systemDirectory : base("XDG_CONFIG_HOME", ".config")
        if let directory, directory != standard {
            self.init(directory: directory, data: directory + "/data")
        } else if geteuid() == 0 {
            // Root trusts the PID file, so the server must not own its directory.
            self.init(
                directory: standard,
                defaultData: "/var/lib/warbler",
                defaultSocket: "/run/warbler/admin.sock",
                logFile: "/var/log/warbler/warblerd.log",
                pidFile: "/run/warbler.pid",
                isDefault: true
            )
        } else {
            // XDG_RUNTIME_DIR is deleted at logout, while the server keeps running.
            let state = base("XDG_STATE_HOME", ".local/state")
            self.init(
                directory: standard,
                defaultData: base("XDG_DATA_HOME", ".local/share"),
                defaultSocket: state + "/run/admin.sock",
                logFile: state + "/warblerd.log",
                pidFile: state + "/run/warblerd.pid",
                isDefault: true
            )
            guard isConfigured || directory != nil || !Programs.areSystemWide else {
                throw SetupError(
                    "Run this command as root, for example with sudo. To run a server of your own "
                        + "instead, add --config-dir DIRECTORY."
                )
            }
        }
    }

    /// Describes an installation that keeps all files except its data in one directory.
    init(directory: String, data: String) {
        self.init(
            directory: directory,
            defaultData: data,
            defaultSocket: nil,
            logFile: directory + "/warblerd.log",
            pidFile: directory + "/warblerd.pid",
            isDefault: false
        )
    }
}

/// What a data directory contains.
enum DataDirectoryContent {
    case nothing, server, foreign

    init(of directory: String) {
        let names = Set((try? fileNames(in: directory)) ?? [])
        // An interrupted join or restore has not written the identity file yet.
        let isServer =
            names.contains("identity")
            || names.contains("lock") && !names.isDisjoint(with: ["keys", "restoring"])
        // A failed restore keeps its downloads for the next attempt.
        let downloads = names.contains("lock") ? ["restoring-objects", "media"] : []
        let isEmpty = names.isSubset(of: ["lock", "lost+found", "admin.sock"] + downloads)
        self = isServer ? .server : isEmpty ? .nothing : .foreign
    }
}
