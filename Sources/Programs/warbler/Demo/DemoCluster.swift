import AdminProtocol
import BackupFormat
import Glibc
import KeyFiles
import MatrixModel
import Platform
import Primitives

/// Three temporary nodes that form a cluster from a list of seeds, and their backup.
final class DemoCluster {
    typealias Node = NodeLauncher.Node

    static let serverName = "demo.localhost"
    private static let waitSeconds: UInt64 = 120
    private static let advice =
        "Check that the machine has free memory, disk space and processor time."

    private let launcher: NodeLauncher
    let nodes: [Node]
    /// The peer address of each node.
    private let seeds: [String]

    var directory: String { launcher.directory }
    /// The public URL. There is no load balancer, so it leads to the first node. With `localhost`,
    /// a browser could reach another user's process on the IPv6 address.
    var url: String { "http://127.0.0.1:\(nodes[0].port)" }
    private var recoveryFile: String { directory + "/recovery.txt" }

    /// Creates the directory, and deletes those that killed demonstrations have left in `parent`.
    init(in parent: String) throws {
        var free: Set<UInt16> = []
        while free.count < 6 { free.insert(try Rclone.freePort()) }
        let ports = free.sorted()
        launcher = try NodeLauncher(prefix: "warbler-demo-", in: parent, selectedBy: "TMPDIR")
        seeds = ports[3...].map { "127.0.0.1:\($0)" }
        nodes = (0..<3).map { [directory = launcher.directory] in
            // A seed derives its name from its address.
            let (name, path) = ("127.0.0.1-\(ports[$0 + 3])", "\(directory)/node-\($0 + 1)")
            return Node(name: name, port: ports[$0], path: path, socket: path + "/admin.sock")
        }
    }

    /// Writes the join secret, the root keys and the configuration files, and permits a new server.
    func configure() throws {
        let secret = directory + "/join.secret"
        try writeFile(hexadecimal(Entropy.bytes(32)), to: secret, mode: 0o600)
        for (node, address) in zip(nodes, seeds) {
            try RootKeySource.createFile(at: node.path + ".key")
            let cluster: JSONValue = [
                "seeds": .array(seeds.map { .string($0) }),
                "advertise_address": .string(address), "join_secret_file": .string(secret),
            ]
            try node.configure([
                "server": ["name": .string(Self.serverName), "public_base_url": .string(url)],
                "keys": ["path": .string(node.path + ".key")],
                // Few partitions shorten the start.
                "partitions": ["count": 4],
                "cluster": cluster,
            ])
        }
        try launcher.run(nodes[0].daemon + ["--init"])
    }

    // MARK: Processes

    func stoppedNodes() -> [Node] { nodes.filter { !launcher.isRunning($0) } }

    /// Starts the nodes that are not running, and waits until the first node is ready.
    func start() throws {
        for node in stoppedNodes() { try launcher.start(node) }
        try wait(for: "the first node") { isReady(nodes[0]) }
    }

    /// Ends nodes with SIGKILL, as a crash would.
    func kill(_ victims: [Node]) { launcher.stop(victims, with: SIGKILL) }

    /// Kills all nodes and deletes all files.
    func remove() throws { try launcher.remove(with: SIGKILL) }

    // MARK: Administration

    /// Sends an admin command, by default to the first node.
    @discardableResult
    func call<Request, Response>(
        _ key: CommandKey<Request, Response>,
        _ request: Request,
        on node: Node? = nil
    ) throws -> Response {
        let node = node ?? nodes[0]
        guard let response = try node.call(key, request, timeoutSeconds: 60) else {
            throw SetupError("Node \(node.name) did not respond. \(Self.advice)")
        }
        return response
    }

    private func isReady(_ node: Node) -> Bool {
        (try? call(\.status, NoArguments(), on: node))?.ready == true
    }

    /// Waits until a condition holds. Throws after a signal, the exit of a node or the time limit.
    func wait(for subject: String, until condition: () throws -> Bool) throws {
        guard try launcher.wait(seconds: Self.waitSeconds, until: condition) else {
            throw SetupError(
                "Waited \(Self.waitSeconds) seconds for \(subject) without success. \(Self.advice)"
            )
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
        try launcher.run(
            [parent(of: OfflineNode.daemonPath) + "/warbler", "backup"] + action + options
        )
        try wait(for: "the backup") {
            guard let status = try? call(\.backupStatus, NoArguments()) else { return false }
            return status.healthy && status.targets.first?.restorableUntil ?? 0 >= start
        }
    }

    /// Kills all nodes, deletes their data and root keys, and restores the first node.
    ///
    /// - Returns: The time up to which the backup contained all changes.
    func destroyAndRestore() throws -> WallTime {
        kill(nodes)
        for node in nodes {
            for path in [node.path, node.path + ".key"] { try removeTree(path) }
            try RootKeySource.createFile(at: node.path + ".key")
        }
        let command = nodes[0].daemon + ["--restore", recoveryFile, "--keep-sessions"]
        guard let time = try launcher.run(command)?["timestamp"]?.integer else {
            throw SetupError("The restore reported no result.")
        }
        return WallTime(milliseconds: UInt64(time))
    }
}
