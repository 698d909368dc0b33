import AdminProtocol
import BackupFormat
import Glibc
import KeyFiles
import MatrixModel
import Platform
import Primitives

/// Three temporary nodes that form a cluster from a list of seeds, and their backup.
///
/// The kernel kills the nodes when the thread that started them ends, so only the main thread may
/// use this class.
final class DemoCluster {
    /// The addresses and files of one node.
    struct Node: Sendable {
        let port: UInt16
        let peerPort: UInt16
        /// The data directory. The configuration, key and log have this path with a suffix.
        let path: String

        /// The name that a seed derives from its address.
        var name: String { "127.0.0.1-\(peerPort)" }
        var peerAddress: String { "127.0.0.1:\(peerPort)" }
        var socket: String { path + "/admin.sock" }
    }

    static let serverName = "demo.localhost"
    private static let prefix = "warbler-demo-"
    private static let waitSeconds: UInt64 = 120
    private static let advice =
        "Check that the machine has free memory, disk space and processor time."

    let directory: String
    let nodes: [Node]
    /// The running nodes, by their position in `nodes`.
    private var processes: [Int: Subprocess] = [:]

    /// The public URL. There is no load balancer, so it leads to the first node. With `localhost`,
    /// a browser could reach another user's process on the IPv6 address.
    var url: String { "http://127.0.0.1:\(nodes[0].port)" }
    private var recoveryFile: String { directory + "/recovery.txt" }

    /// Creates the directory, and deletes those that killed demonstrations have left in `parent`.
    init(in parent: String) throws {
        for name in (try? fileNames(in: parent)) ?? [] where name.hasPrefix(Self.prefix) {
            Self.removeIfAbandoned("\(parent)/\(name)")
        }
        var free: Set<UInt16> = []
        while free.count < 6 { free.insert(try Rclone.freePort()) }
        let ports = free.sorted()
        let path = "\(parent)/\(Self.prefix)\(hexadecimal(Entropy.bytes(4)))"
        // The lock lasts until this process exits.
        guard mkdir(path, 0o700) == 0, flock(open(path, O_RDONLY | O_CLOEXEC), LOCK_EX) == 0 else {
            throw SetupError(cannot: "create a directory in \(parent) (TMPDIR selects another)")
        }
        directory = path
        nodes = (0..<3).map {
            Node(port: ports[$0], peerPort: ports[$0 + 3], path: "\(path)/node-\($0 + 1)")
        }
    }

    private static func removeIfAbandoned(_ path: String) {
        let lock = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard lock >= 0 else { return }
        defer { close(lock) }
        var status = stat()
        // Any user can create such a name, and a directory without the secret is not locked yet.
        guard fstat(lock, &status) == 0, status.st_uid == geteuid(), exists(path + "/join.secret"),
            flock(lock, LOCK_EX | LOCK_NB) == 0
        else { return }
        try? removeTree(path)
    }

    /// Writes the join secret, the root keys and the configuration files, and permits a new server.
    func configure() throws {
        let secret = directory + "/join.secret"
        try writeFile(hexadecimal(Entropy.bytes(32)), to: secret, mode: 0o600)
        for node in nodes {
            try RootKeySource.createFile(at: node.path + ".key")
            let cluster: JSONValue = [
                "seeds": .array(nodes.map { .string($0.peerAddress) }),
                "advertise_address": .string(node.peerAddress), "join_secret_file": .string(secret),
            ]
            let settings: JSONValue = [
                "server": ["name": .string(Self.serverName), "public_base_url": .string(url)],
                "listen": [["address": "127.0.0.1", "port": .integer(Int64(node.port))]],
                "data": ["directory": .string(node.path)],
                "keys": ["path": .string(node.path + ".key")],
                // Few partitions shorten the start.
                "partitions": ["count": 4],
                "cluster": cluster,
            ]
            // JSON is valid YAML.
            try writeFile(settings.json(indented: true), to: node.path + ".yaml", mode: 0o600)
        }
        _ = try run([OfflineNode.daemonPath, "--config", nodes[0].path + ".yaml", "--init"])
    }

    // MARK: Processes

    /// Returns the positions of the nodes that are not running.
    func stoppedNodes() -> [Int] {
        processes = processes.filter { !$0.value.hasExited() }
        return nodes.indices.filter { processes[$0] == nil }
    }

    /// Starts the nodes that are not running, and waits until the first node is ready.
    func start() throws {
        for index in stoppedNodes() {
            let log = try openForAppending(nodes[index].path + ".log")
            defer { close(log) }
            processes[index] = try Subprocess(
                [OfflineNode.daemonPath, "--config", nodes[index].path + ".yaml"],
                environment: variables,
                input: .null,
                output: .descriptor(log),
                error: .descriptor(log),
                diesWithThread: true
            )
        }
        try wait(for: "the first node") { isReady(nodes[0]) }
    }

    /// Ends nodes with SIGKILL, as a crash would.
    func kill(_ indices: [Int]) {
        let victims = indices.compactMap { processes.removeValue(forKey: $0) }
        for victim in victims { victim.send(SIGKILL) }
        for victim in victims { victim.wait() }
    }

    /// Kills all nodes and deletes all files.
    func remove() throws {
        kill(Array(nodes.indices))
        try removeTree(directory)
    }

    /// The environment of a child, without the variables that configure an installed server.
    private var variables: [String] {
        environment().filter { !$0.key.hasPrefix("WARBLER_") }.map { "\($0.key)=\($0.value)" }
    }

    /// Runs a program and returns its output. Throws that output if the program fails.
    private func run(_ arguments: [String]) throws -> String {
        let (child, pipe) = try Subprocess.startPiped(
            arguments,
            environment: variables,
            input: .null,
            includingErrors: true,
            diesWithThread: true
        )
        let output = readToEnd(pipe)
        if Interruption.hasOccurred { child.send(SIGKILL) }
        let status = child.wait()
        guard status == .exited(0) else {
            throw SetupError("\(arguments[0]) \(status):\n\(output)")
        }
        return output
    }

    // MARK: Administration

    /// Sends an admin command, by default to the first node.
    @discardableResult
    func call<Request, Response>(
        _ key: CommandKey<Request, Response>,
        _ request: Request,
        on node: Node? = nil
    ) throws -> Response {
        guard !Interruption.hasOccurred else { throw SetupError("The command was interrupted.") }
        let client = AdminClient(socketPath: (node ?? nodes[0]).socket, timeoutSeconds: 60)
        do {
            return try client.call(AdminRequest(key, request)).decode(Response.self, isReply: true)
        } catch AdminClient.Problem.refused(let failure) {
            throw SetupError("\(failure.message) [\(failure.code)]")
        } catch is AdminClient.Problem {
            throw SetupError("Node \((node ?? nodes[0]).name) did not respond. \(Self.advice)")
        }
    }

    private func isReady(_ node: Node) -> Bool {
        (try? call(\.status, NoArguments(), on: node))?.ready == true
    }

    /// Waits until a condition holds. Throws after a signal, the exit of a node or the time limit.
    func wait(for subject: String, until condition: () throws -> Bool) throws {
        let deadline = MonotonicTime.now.adding(milliseconds: Self.waitSeconds * 1_000)
        while try !condition() {
            if let index = processes.first(where: { $0.value.hasExited() })?.key {
                processes[index] = nil
                let lines = readText(nodes[index].path + ".log").split(separator: "\n").suffix(5)
                throw SetupError(
                    "Node \(nodes[index].name) has stopped. Its log ends with:\n"
                        + lines.joined(separator: "\n")
                )
            }
            guard !Interruption.hasOccurred, MonotonicTime.now < deadline else {
                throw SetupError(
                    "Waited \(Self.waitSeconds) seconds for \(subject) without success. "
                        + Self.advice
                )
            }
            usleep(100_000)
        }
    }

    /// Waits until all nodes are ready, and any one of them can fail.
    func waitUntilRedundant() throws {
        try wait(for: "three voting nodes") {
            nodes.allSatisfy(isReady)
                && (try? call(\.clusterCanStop, CanStopRequest(requireHealthy: true))) != nil
        }
    }

    // MARK: Backup

    /// Starts the backup, or resumes it after a restore, and waits until it is up to date.
    func startBackup() throws {
        let start = Int64(WallTime.now.milliseconds)
        let action = exists(recoveryFile) ? ["resume"] : ["start", directory + "/backup"]
        let options = ["--recovery-file", recoveryFile, "--socket", nodes[0].socket]
        _ = try run([parent(of: OfflineNode.daemonPath) + "/warbler", "backup"] + action + options)
        try wait(for: "the backup") {
            guard let status = try? call(\.backupStatus, NoArguments()) else { return false }
            return status.healthy && status.targets.first?.restorableUntil ?? 0 >= start
        }
    }

    /// Kills all nodes, deletes their data and root keys, and restores the first node.
    ///
    /// - Returns: The time up to which the backup contained all changes.
    func destroyAndRestore() throws -> WallTime {
        kill(Array(nodes.indices))
        for node in nodes {
            for path in [node.path, node.path + ".key"] { try removeTree(path) }
            try RootKeySource.createFile(at: node.path + ".key")
        }
        let output = try run([
            OfflineNode.daemonPath, "--config", nodes[0].path + ".yaml", "--restore", recoveryFile,
            "--keep-sessions",
        ])
        for line in output.split(separator: "\n") {
            if case .result(let result)? = try? AdminReply(line: Array(line.utf8)),
                let time = result["timestamp"]?.integer
            {
                return WallTime(milliseconds: UInt64(time))
            }
        }
        throw SetupError("The restore reported no result:\n\(output)")
    }
}
