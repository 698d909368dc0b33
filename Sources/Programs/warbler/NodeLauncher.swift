import AdminProtocol
import Glibc
import KeyFiles
import MatrixModel
import Platform
import Primitives

/// A launcher of temporary nodes, for a demonstration, a restore drill or an export. It owns their
/// processes and one directory with all their files.
///
/// The kernel kills the nodes when the thread that started them ends, so only the main thread may
/// use this class.
final class NodeLauncher {
    /// The address and files of one node.
    struct Node: Hashable, Sendable {
        let name: String
        var port: UInt16
        /// The data directory. The configuration and the log have this path with a suffix.
        let path: String
        let socket: String

        /// The command that starts `warblerd` for this node.
        var daemon: [String] { [OfflineNode.daemonPath, "--config", path + ".yaml"] }

        /// Writes the configuration file.
        ///
        /// - Parameter sections: All sections except `listen` and `data`.
        func configure(_ sections: JSONValue) throws {
            var settings = sections
            settings["listen"] = [["address": "127.0.0.1", "port": .integer(Int64(port))]]
            settings["data"] = ["directory": .string(path)]
            // JSON is valid YAML.
            try writeFile(settings.json(indented: true), to: path + ".yaml", mode: 0o600)
        }

        /// Sends an admin command. Returns nil if the node does not respond.
        func call<Request, Response>(
            _ key: CommandKey<Request, Response>,
            _ request: Request,
            timeoutSeconds: Int? = nil
        ) throws -> Response? {
            try NodeLauncher.checkInterruption()
            let client = AdminClient(socketPath: socket, timeoutSeconds: timeoutSeconds)
            do {
                return try client.call(AdminRequest(key, request)).decode(
                    Response.self,
                    isReply: true
                )
            } catch AdminClient.Problem.refused(let failure) {
                throw SetupError("\(failure.message) [\(failure.code)]", code: failure.errorCode)
            } catch is AdminClient.Problem { return nil }
        }
    }

    /// The file that distinguishes a launcher's directory from a user's with a similar name.
    private static let marker = ".warbler-temporary"

    let directory: String
    /// The environment of the child processes. It omits the variables that configure an installed
    /// node, which would override the ports, data directory and seeds of a temporary one.
    var variables = environment().filter { !$0.key.hasPrefix("WARBLER_") }
    private var processes: [Node: Subprocess] = [:]

    /// Creates the directory, and deletes those with the same prefix that killed commands have left.
    ///
    /// - Parameter option: The option or variable with which the user selects `parent`.
    init(prefix: String, in parent: String, selectedBy option: String) throws {
        for name in (try? fileNames(in: parent)) ?? [] where name.hasPrefix(prefix) {
            Self.removeIfAbandoned("\(parent)/\(name)")
        }
        let path = "\(parent)/\(prefix)\(hexadecimal(Entropy.bytes(3)))"
        // The lock lasts until this process exits.
        guard mkdir(path, 0o700) == 0, flock(open(path, O_RDONLY | O_CLOEXEC), LOCK_EX) == 0 else {
            throw SetupError(cannot: "create a directory in \(parent) (\(option) selects another)")
        }
        directory = path
        try writeFile("", to: "\(path)/\(Self.marker)", mode: 0o600)
    }

    private static func removeIfAbandoned(_ path: String) {
        let lock = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard lock >= 0 else { return }
        defer { close(lock) }
        var status = stat()
        // Any user can create such a name, and a directory without the marker may not be locked yet.
        guard fstat(lock, &status) == 0, status.st_uid == geteuid(),
            exists("\(path)/\(marker)"), flock(lock, LOCK_EX | LOCK_NB) == 0
        else { return }
        try? removeTree(path)
    }

    // MARK: Nodes

    func isRunning(_ node: Node) -> Bool {
        if processes[node]?.hasExited() == true { processes[node] = nil }
        return processes[node] != nil
    }

    /// Starts a node without waiting for it.
    func start(_ node: Node) throws {
        let log = try openForAppending(node.path + ".log")
        defer { close(log) }
        processes[node] = try spawn(node.daemon, .null, .descriptor(log), .descriptor(log))
    }

    /// Waits until a condition holds, and returns false if the time limit expires first.
    ///
    /// - Throws: After a signal or the exit of a node.
    @discardableResult
    func wait(seconds: UInt64? = nil, until condition: () throws -> Bool) throws -> Bool {
        try waitUntil(seconds: seconds) {
            if try condition() { return true }
            if let node = Array(processes.keys).first(where: { !isRunning($0) }) {
                let reason = Self.lastError(in: node.path + ".log")
                throw SetupError("Node \(node.name) has stopped: \(reason)")
            }
            try Self.checkInterruption()
            return false
        }
    }

    /// Sends a signal to all given nodes, and then waits for their exit.
    func stop(_ nodes: [Node], with signal: Int32) {
        let children = nodes.compactMap { processes.removeValue(forKey: $0) }
        for child in children { child.send(signal) }
        for child in children { child.wait() }
    }

    /// Stops all nodes and deletes all files.
    func remove(with signal: Int32) throws {
        stop(Array(processes.keys), with: signal)
        try removeTree(directory)
    }

    // MARK: Commands

    /// Runs a program to its end, and returns the result on the last line of its output, if any.
    ///
    /// - Parameters:
    ///   - showsErrors: Whether progress and errors appear on the terminal.
    ///   - files: Descriptors that the program receives as 3, 4 and so on.
    /// - Throws: The last error of the program, if it fails.
    @discardableResult
    func run(
        _ command: [String],
        input: Subprocess.Stream = .null,
        showsErrors: Bool = false,
        files: [Int32] = []
    ) throws -> JSONValue? {
        let (output, messages) = (directory + "/output", directory + "/messages")
        let errors: Subprocess.Stream = showsErrors ? .inherited : .outputFile(messages)
        let child = try spawn(command, input, .outputFile(output), errors, files: files)
        let status = child.wait {
            // The signal may have been sent to this process only.
            if Interruption.hasOccurred { child.send(SIGTERM) }
        }
        guard status == .exited(0) else {
            try Self.checkInterruption()
            throw SetupError(showsErrors ? "see the message above" : Self.lastError(in: messages))
        }
        guard let line = readText(output).split(separator: "\n").last,
            case .result(let value)? = try? AdminReply(line: Array(line.utf8))
        else { return nil }
        return value
    }

    private func spawn(
        _ command: [String],
        _ input: Subprocess.Stream,
        _ output: Subprocess.Stream,
        _ error: Subprocess.Stream,
        files: [Int32] = []
    ) throws -> Subprocess {
        try Self.checkInterruption()
        return try Subprocess(
            command,
            environment: variables.map { "\($0.key)=\($0.value)" },
            input: input,
            output: output,
            error: error,
            files: files,
            diesWithThread: true
        )
    }

    /// Returns the last error in a file of messages. An error starts with its code and can have
    /// several lines. Without such an error, the function returns the last line.
    private static func lastError(in file: String) -> String {
        let lines: [Substring] = readText(file).split(separator: "\n")
        guard !lines.isEmpty else { return "the process exited without an error message" }
        let start = lines.lastIndex(where: { $0.hasPrefix("E-") }) ?? lines.count - 1
        return lines[start...].joined(separator: " ")
    }

    private static func checkInterruption() throws {
        if Interruption.hasOccurred { throw SetupError("the command was interrupted") }
    }
}
