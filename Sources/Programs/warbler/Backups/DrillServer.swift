import AdminProtocol
import BackupFormat
import Glibc
import KeyFiles
import MatrixModel
import Platform
import Primitives

/// A temporary server for a restore drill or an export. It is restored into its own directory,
/// which is deleted afterwards.
final class DrillServer {
    private static let keyVariable = "WARBLER_DRILL_KEY"

    private let launcher: NodeLauncher
    private var node: NodeLauncher.Node

    /// Creates the temporary directory and removes those that earlier drills abandoned.
    ///
    /// - Parameter parent: A directory with enough free space for the restored data.
    init(in parent: String) throws {
        launcher = try NodeLauncher(prefix: "warbler-drill-", in: parent, selectedBy: "--work-dir")
        let directory = launcher.directory
        node = .init(
            name: "drill",
            port: 0,
            path: directory + "/data",
            socket: directory + "/admin"
        )
        // The root key exists only in the environment of the child processes. Data that a killed
        // drill leaves behind is therefore unreadable.
        launcher.variables[Self.keyVariable] = hexadecimal(Entropy.bytes(32))
        // An interrupted drill ends when its child processes exit, and then cleans up.
        Interruption.install(for: [SIGINT, SIGTERM, SIGHUP])
    }

    /// Restores the whole backup and returns the result that `warblerd` reports.
    func restore(
        with recoveryFile: String,
        from location: String?,
        asOf: WallTime?
    ) throws -> JSONValue {
        var options = ["--wait-for-files", "--only-verify-files"]
        if let location { options += ["--from", location] }
        if let asOf { options += ["--as-of", utc(asOf)] }
        guard
            let value = try launcher.run(prepareRestore(recoveryFile) + options, input: .inherited),
            let name = value["server_name"]?.string, let partitions = value["partitions"]?.integer
        else { throw SetupError("the restore reported no result") }
        try configure(serverName: name, partitions: partitions)
        return value
    }

    /// Writes the archive of a snapshot to a descriptor, and returns the numbers of its records.
    /// Progress and errors appear on the terminal.
    func export(
        _ subject: String,
        from snapshot: String,
        with recoveryFile: String,
        to archive: Int32
    ) throws -> JSONValue {
        let command =
            try prepareRestore(recoveryFile) + ["--from", fullPath(snapshot), "--export", subject]
        guard
            let value = try launcher.run(
                command,
                input: .inherited,
                showsErrors: true,
                files: [archive]
            )
        else { throw SetupError("the export reported no result") }
        return value
    }

    /// Writes a preliminary configuration, and returns the command that restores with it.
    private func prepareRestore(_ recoveryFile: String) throws -> [String] {
        try configure(serverName: "drill", partitions: nil)
        return node.daemon + ["--restore", fullPath(recoveryFile)]
    }

    private func configure(serverName: String, partitions: Int64?) throws {
        // Another process can take the port during a long restore.
        node.port = try Rclone.freePort()
        var settings: JSONValue = [
            "server": ["name": .string(serverName)],
            "keys": ["provider": "env", "variable": .string(Self.keyVariable)],
            "admin": ["socket_path": .string(node.socket)],
        ]
        if let partitions { settings["partitions"] = ["count": .integer(partitions)] }
        try node.configure(settings)
    }

    /// Starts the server, waits until it is ready, and returns its response to a command.
    func startAndCall<Response>(_ key: CommandKey<NoArguments, Response>) throws -> Response {
        try launcher.start(node)
        var response: Response?
        try launcher.wait {
            do {
                response = try node.call(key, NoArguments())
            } catch let error as SetupError where error.code == .nodeReplay {
                // The server is still starting.
            }
            return response != nil
        }
        // A wait without a time limit ends only when its condition holds.
        return response!
    }

    /// Stops the server and deletes its directory.
    func remove() { try? launcher.remove(with: SIGTERM) }
}
