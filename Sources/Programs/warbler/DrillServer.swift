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
    struct DrillError: Error { let message: String }

    private static let prefix = "warbler-drill-"
    private static let keyVariable = "WARBLER_DRILL_KEY"

    private let directory: String
    /// The root key, which is passed only in the environment of the child processes. Data that a
    /// killed drill leaves behind is therefore unreadable.
    private let rootKey = hexadecimal(Entropy.bytes(32))
    private var child: Subprocess?

    /// Creates the temporary directory and removes those that earlier drills abandoned.
    ///
    /// - Parameter parent: A directory with enough free space for the restored data.
    init(in parent: String) throws {
        for name in try fileNames(in: parent) where name.hasPrefix(Self.prefix) {
            Self.removeIfAbandoned("\(parent)/\(name)")
        }
        var template = Array("\(parent)/\(Self.prefix)XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw DrillError(
                message: "Cannot create a temporary directory in \(parent): "
                    + "\(String(cString: strerror(errno)))"
            )
        }
        directory = String(
            decoding: template.dropLast().map(UInt8.init(bitPattern:)),
            as: UTF8.self
        )
        // An interrupted drill ends when its child processes exit, and then cleans up.
        Interruption.install(for: [SIGINT, SIGTERM, SIGHUP])
    }

    /// Deletes the directory of an earlier drill, unless a running process holds the lock in it.
    private static func removeIfAbandoned(_ directory: String) {
        // Any user can create such a name in a shared directory.
        var status = stat()
        guard lstat(directory, &status) == 0, status.st_uid == geteuid() else { return }
        let lock = open(directory + "/data/lock", O_RDWR | O_CLOEXEC)
        defer { if lock >= 0 { close(lock) } }
        guard lock >= 0, flock(lock, LOCK_EX | LOCK_NB) == 0 else { return }
        try? removeTree(directory)
    }

    private var socket: String { directory + "/admin" }
    private var output: String { directory + "/output" }
    private var messages: String { directory + "/messages" }

    /// Restores the whole backup and returns the result that `warblerd` reports.
    func restore(
        with recoveryFile: String,
        from location: String?,
        asOf: WallTime?
    ) throws -> JSONValue {
        try configure(serverName: "drill", partitions: nil)
        var arguments = [
            "--restore", fullPath(recoveryFile), "--wait-for-files", "--only-verify-files",
        ]
        if let location { arguments += ["--from", location] }
        if let asOf { arguments += ["--as-of", utc(asOf)] }
        guard let value = try result(of: start(arguments)),
            let name = value["server_name"]?.string, let partitions = value["partitions"]?.integer
        else { throw DrillError(message: lastMessage) }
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
        try configure(serverName: "drill", partitions: nil)
        let arguments = [
            "--restore", fullPath(recoveryFile), "--from", fullPath(snapshot), "--export", subject,
        ]
        if let value = try result(of: start(arguments, error: .inherited, files: [archive])) {
            return value
        }
        try Self.checkInterruption()
        throw DrillError(message: "see the message above")
    }

    private func configure(serverName: String, partitions: Int64?) throws {
        let port = try Rclone.freePort()
        var settings: [JSONValue.Member] = [
            .init("server", ["name": .string(serverName)]),
            .init("listen", [["address": "127.0.0.1", "port": .integer(Int64(port))]]),
            .init("data", ["directory": .string(directory + "/data")]),
            .init("keys", ["provider": "env", "variable": .string(Self.keyVariable)]),
            .init("admin", ["socket_path": .string(socket)]),
        ]
        if let partitions { settings.append(.init("partitions", ["count": .integer(partitions)])) }
        // JSON is valid YAML.
        let text = JSONValue.object(settings).json(indented: true) + "\n"
        try replaceFile(Array(text.utf8), at: directory + "/warbler.yaml")
    }

    /// Starts the server, waits until it is ready, and returns its response to a command.
    func startAndCall<Response>(_ key: CommandKey<NoArguments, Response>) throws -> Response {
        let request = AdminRequest(key, NoArguments())
        let child = try start([])
        self.child = child
        while true {
            try Self.checkInterruption()
            do {
                return try AdminClient(socketPath: socket).call(request).decode()
            } catch AdminClient.Problem.refused(let failure)
                where failure.errorCode != ErrorCode.nodeReplay
            {
                throw DrillError(message: "\(failure.message) [\(failure.code)]")
            } catch is AdminClient.Problem {
                // The server is still starting.
                guard !child.hasExited() else {
                    self.child = nil
                    throw DrillError(message: lastMessage)
                }
                usleep(100_000)
            }
        }
    }

    /// Stops the server and deletes its directory.
    func remove() {
        if let child {
            child.send(SIGTERM)
            _ = wait(for: child)
        }
        try? removeTree(directory)
    }

    // MARK: Processes

    /// The last error of `warblerd`, which starts with its code and can have several lines. Without
    /// such an error, the value is the last line.
    private var lastMessage: String {
        let text = String(decoding: (try? readSmallFile(messages)) ?? [], as: UTF8.self)
        let lines: [Substring] = text.split(separator: "\n")
        guard !lines.isEmpty else { return "warblerd exited without an error message" }
        let start = lines.lastIndex(where: { $0.hasPrefix("E-") }) ?? lines.count - 1
        return lines[start...].joined(separator: " ")
    }

    /// Waits for a process and returns its result, or nil if it failed.
    private func result(of child: Subprocess) throws -> JSONValue? {
        let status = wait(for: child)
        let response = String(decoding: try readSmallFile(output) ?? [], as: UTF8.self)
        guard status == .exited(0), let line = response.split(separator: "\n").last,
            case .result(let value)? = try? AdminReply(line: Array(line.utf8))
        else { return nil }
        return value
    }

    private func wait(for child: Subprocess) -> Subprocess.ExitStatus {
        child.wait {
            // The signal may have been sent to this process only.
            if Interruption.hasOccurred { child.send(SIGTERM) }
        }
    }

    private static func checkInterruption() throws {
        if Interruption.hasOccurred { throw DrillError(message: "the command was interrupted") }
    }

    private func start(
        _ arguments: [String],
        error: Subprocess.Stream? = nil,
        files: [Int32] = []
    ) throws -> Subprocess {
        try Self.checkInterruption()
        // In a container, WARBLER_ variables configure the real node. They would override the drill's
        // own file with that node's ports, data directory and seeds.
        var variables = environment().filter { !$0.key.hasPrefix("WARBLER_") }
        variables[Self.keyVariable] = rootKey
        do throws(Subprocess.Failure) {
            return try Subprocess(
                [OfflineNode.daemonPath, "--config", directory + "/warbler.yaml"] + arguments,
                environment: variables.map { "\($0.key)=\($0.value)" },
                output: .outputFile(output),
                error: error ?? .outputFile(messages),
                files: files,
                diesWithThread: true
            )
        } catch { throw DrillError(message: "cannot run \(error)") }
    }
}
