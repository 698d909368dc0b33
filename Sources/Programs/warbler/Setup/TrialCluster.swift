import AdminProtocol
import ArgumentParser
import Configuration
import Glibc
import KeyFiles
import Platform
import Primitives

/// The nodes on this machine: the installed node, and those that `--nodes` has added to it.
struct TrialCluster {
    static let sizeMax = 7
    private static let waitSeconds: UInt64 = 120

    let first: Installation
    /// The regions to assign to the nodes, or nil to leave their locations unchanged.
    let regions: TrialRegions?

    private var directory: String { first.directory + "/nodes" }

    /// The numbers of the additional nodes, which start at 2.
    var numbers: [Int] {
        ((try? fileNames(in: directory)) ?? []).compactMap { Int($0) }
            .filter { node($0).isConfigured }
    }

    /// All nodes, beginning with the first.
    var nodes: [Installation] { [first] + numbers.map { node($0) } }

    private func node(_ number: Int, besides data: String = "") -> Installation {
        Installation(directory: "\(directory)/\(number)", data: "\(data).nodes/\(number)")
    }

    /// Starts the additional nodes, adds nodes up to `size`, and waits until all are ready.
    ///
    /// - Parameter configuration: The configuration of the first node, which is already starting.
    func start(size: Int, like configuration: Configuration) throws {
        // No node is ready without a quorum, so all of them start before the first wait.
        let started = try numbers.map { ($0, try start($0, like: configuration, token: nil)) }
        try first.waitUntilReady(configuration)
        for (number, own) in started {
            do {
                try node(number).waitUntilReady(own)
            } catch let error as SetupError where error.code == .nodeRemoved {
                try purge(number)
                Terminal.show(
                    "Node \(number) was removed from the cluster. Its files were deleted."
                )
            }
        }
        for number in 2...Self.sizeMax where nodes.count < size && !numbers.contains(number) {
            let request = NodeAddRequest(name: "node-\(number)", address: "127.0.0.1")
            let token = try configuration.call(\.clusterAdd, request).token
            try node(number).waitUntilReady(start(number, like: configuration, token: token))
        }
        if let regions {
            try place(in: regions, configuration)
        } else if size >= 3 {
            waitForVoters(configuration)
        }
    }

    private func start(
        _ number: Int,
        like configuration: Configuration,
        token: String?
    ) throws -> Configuration {
        let (node, listener) = (
            node(number, besides: configuration.data.directory), configuration.listen[0]
        )
        let settings = [
            "server.public_base_url": configuration.server.publicBaseURL ?? "null",
            "web_client.url": configuration.webClient.url ?? "null",
            "web_client.directory": configuration.webClient.directory ?? "null",
            "listen.0.address": listener.address,
            "listen.0.port": "\(listener.port + number - 1)",
            "listen.0.tls_certificate_file": listener.tlsCertificateFile ?? "null",
            "listen.0.tls_key_file": listener.tlsKeyFile ?? "null",
            "listen.0.behind_proxy": "\(listener.behindProxy)",
        ]
        var source = try DataSource.parse([])
        source.join = token
        var options = try ServerOptions.parse([])
        if let location = regions?.location(of: number) {
            options.region = location.region
            options.zone = location.zone
        }
        // Every node has all data, so one plain key would expose the disk.
        let place: RootKeyPlace =
            SealedRootKey(at: configuration.keys.path) == nil ? .dataDisk : .tpm
        let installer = try Installer(node, options, source, keyPlace: place, settings: settings)
        try installer.checkRequirements()
        try node.createDirectory(node.directory, for: .reading)
        let own = try installer.install()
        try node.startOrRestart(own, quietly: true)
        return own
    }

    /// Waits until the new nodes, which join as learners, have become voters.
    private func waitForVoters(_ configuration: Configuration) {
        Terminal.show("Waiting until the cluster can tolerate a node failure.")
        let isRedundant = waitUntil(seconds: Self.waitSeconds) {
            (try? configuration.call(\.clusterCanStop, CanStopRequest())) != nil
        }
        if !isRedundant {
            Terminal.show("Warning: the new nodes are still copying data. Do not stop a node yet.")
        }
    }

    /// Sets the placement policy, and waits until the voters match it.
    private func place(in regions: TrialRegions, _ configuration: Configuration) throws {
        Terminal.show("Waiting until the cluster meets its survival goal.")
        // Nodes report their locations in the background. If one does not, the policy is refused.
        let zones = Set(([1] + numbers).map { regions.location(of: $0).zone })
        _ = waitUntil(seconds: Self.waitSeconds) {
            let status = try? configuration.call(\.clusterStatus, ClusterStatusRequest())
            return zones.isSubset(of: status?.nodes.compactMap(\.zone) ?? [])
        }
        _ = try configuration.call(\.clusterPlacementSet, regions.policy)
        let isMet = waitUntil(seconds: Self.waitSeconds) {
            (try? configuration.call(\.clusterPlacement, NoArguments()))?.goalMet == true
        }
        if !isMet {
            Terminal.show("Warning: the goal is not met yet. Check `warbler cluster status`.")
        }
    }

    func stop() throws { for node in nodes.reversed() { try node.stop() } }

    func purge(_ number: Int) throws {
        let data = try node(number).configuration().data.directory
        try node(number).stop()
        try node(number).purge()
        for path in [directory, parent(of: data)] { rmdir(path) }
    }

    /// Prints one line for each node, then the status that a running node reports.
    func showStatus() throws {
        var (running, isComplete) = ([Configuration](), true)
        for node in nodes {
            let configuration = try node.configuration()
            let data = configuration.data.directory
            if let id = node.runningProcess {
                Terminal.show("Warbler is running: PID \(id), \(configuration.listen[0].localURL)")
                running.append(configuration)
            } else if node.directory == first.directory || !Self.wasRemoved(data) {
                Terminal.show("Warbler is not running. Data: \(data)")
                isComplete = false
            }
        }
        if let socket = running.first?.adminSocketPath {
            Terminal.show("")
            let words = (numbers.isEmpty ? [] : ["cluster"]) + ["status", "--socket", socket]
            var command = try Warbler.parseAsRoot(words)
            try command.run()
        }
        guard isComplete else { throw ExitCode(3) }
    }

    /// Returns whether a node has destroyed its keys, as it does when it is removed.
    private static func wasRemoved(_ data: String) -> Bool {
        exists(data + "/peers") && !exists(data + "/keys/CLUSTER-KEYRING")
    }
}
