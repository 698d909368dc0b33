import AdminProtocol
import BackupFormat
package import Configuration
import Encryption
import Glibc
import KeyFiles
package import MatrixModel
package import NodeStorage
import Observability
import PeerLinks
import Platform
import Primitives
import RocksKeyValue

/// The operation that initialises an empty data directory as a new cluster node. It requests
/// admission from a member and stores the response. The next start fetches all other data.
package struct JoinCluster {
    /// The cluster member that receives the join request.
    typealias Member = (address: PeerAddress, key: PeerKey)
    /// A function that returns the secret of the join request for this machine's key and address.
    private typealias RequestSecret = (PeerKey, PeerAddress) -> [UInt8]

    /// The proof that this machine may join.
    private enum Credential {
        /// The text of a join token, or `-` to read the token from standard input.
        case token(String)
        /// The join secret of a seed list.
        case seeds(SeedList, through: Member)
    }

    let configuration: Configuration
    let mode: StoreMode
    private let credential: Credential
    /// The address at which other nodes reach this machine, optionally with a port. If it is empty,
    /// the member uses the source address of the connection.
    let host: String
    /// A snapshot to load initially, and the file that contains its recovery key.
    package var snapshot: (path: String, recoveryFile: String)?

    /// Prepares a join through a seed that has proved that it knows the join secret.
    init(configuration: Configuration, mode: StoreMode, _ seeds: SeedList, through member: Member) {
        self.configuration = configuration
        self.mode = mode
        credential = .seeds(seeds, through: member)
        host = seeds.own.description
    }

    package init(configuration: Configuration, mode: StoreMode, token: String, host: String) {
        self.configuration = configuration
        self.mode = mode
        credential = .token(token)
        self.host = host
    }

    /// The number of attempts, one per second. A leader election can take several seconds.
    private static var attemptsMax: Int { 30 }

    // MARK: Join

    /// Locks the data directory and joins the cluster.
    package func run() throws -> JSONValue {
        try NodeFiles.claimDirectory(configuration.data.directory)
        return try join()
    }

    /// Joins the cluster. The data directory must be locked.
    @discardableResult
    func join() throws -> JSONValue {
        let directory = configuration.data.directory
        let keys = directory + "/keys"
        let cluster = ClusterKeyRingFile(directory: keys)
        let isInterrupted = JoinMarker.isInterrupted(directory)
        if !isInterrupted, cluster.exists, let file = try PeersFile.readUnverified(in: directory),
            let own = file.nodes.first(where: { $0.peer.node == file.own })
        {
            return try repeatResult(file, own)
        }
        // The directory keeps its old identity until the new cluster has admitted this machine.
        let isLeftOver = try NodeFiles.isLeftOver(directory)
        guard isLeftOver || isInterrupted || !NodeFiles.hasLog(directory) else {
            throw StartFailure(
                .joinData,
                "Cannot join a cluster, because \(directory) contains the data of a "
                    + "single-node server. Nothing was changed. Use an empty data directory."
            )
        }
        let (member, secret) = try readCredential()
        guard host.isEmpty || PeerAddress.parts(of: host) != nil else {
            throw StartFailure(
                .joinAddress,
                "\(host) is not a valid address for this node. Specify a host name or an "
                    + "IP address, optionally followed by a port."
            )
        }
        // Validate the snapshot before the single-use token is consumed.
        if let snapshot { _ = try open(snapshot) }
        let root = try NodeFiles.rootKey(configuration)
        try NodeFiles.createDirectory(keys)
        let ring = try NodeKeyRings.nodeRing(in: directory, root: root.secret, isNew: true)
        let admission = try requestAdmission(from: member, secret, with: ClusterLinks.key(of: ring))
        guard let own = admission.peers.first(where: { $0.peer.node == admission.node }),
            let port = own.peer.address?.port
        else {
            throw StartFailure(
                .joinUnreachable,
                "The cluster's join response does not list this node. Run the join command again."
            )
        }
        guard
            admission.peers.contains(where: { $0.peer.key == member.key && $0.peer.address != nil })
        else {
            throw StartFailure(
                .joinUnreachable,
                "The cluster's join response has no address for the node that issued the "
                    + "join token. Run the join command again."
            )
        }
        try TextFile.write(
            "this machine is joining a cluster\n",
            to: JoinMarker.path(in: directory)
        )
        // No readable log exists here, and leftover files would be mistaken for this node's data.
        for name in ["state", "log", "mark", "seeded"] {
            try RecoveredDirectory.remove("\(directory)/\(name)")
        }
        let identity = DataDirectoryIdentity(
            serverName: admission.serverName,
            partitions: Int(admission.partitions),
            mode: mode.name,
            level: admission.level
        )
        try identity.write(in: directory)
        let file = PeersFile(own: admission.node, port: port, nodes: admission.peers)
        try file.write(NodeKeyRings.prepareToJoin(in: directory, root: root.secret))
        if cluster.exists { try cluster.destroy() }
        _ = try cluster.create(
            ClusterKeyRing(joining: admission.keyRing, root: root.secret, random: Entropy.bytes)
        )
        if let snapshot { try fill(from: snapshot, admission, root) }
        try removeFile(JoinMarker.path(in: directory))
        try NodeFiles.syncParentDirectory(of: JoinMarker.path(in: directory))
        return result(identity, own, isNew: true)
    }

    private func readCredential() throws -> (member: Member, secret: RequestSecret) {
        switch credential {
        case .token(let text):
            let token = try readToken(text)
            return ((token.address, token.host), { _, _ in token.secret })
        case .seeds(let seeds, let member):
            return (member, { seeds.proof(of: .join, client: $0, at: $1, server: member.key) })
        }
    }

    private func readToken(_ text: String) throws -> EncodedJoinToken {
        // Standard input is supported because other users can see command-line arguments.
        let typed = text == "-" ? readLine() ?? "" : text
        guard let token = EncodedJoinToken(typed.trimmingWhitespace) else {
            throw StartFailure(
                .joinToken,
                "The join token is malformed. Copy the complete command that `warbler "
                    + "cluster add` printed."
            )
        }
        return token
    }

    /// Handles a repeated join. Any token of the same cluster succeeds. A token of another cluster
    /// is rejected, because the machine would remain in its current cluster.
    private func repeatResult(_ file: PeersFile, _ own: NamedPeer) throws -> JSONValue {
        let directory = configuration.data.directory
        let member = try readCredential().member
        guard file.nodes.contains(where: { $0.peer.key == member.key }) else {
            throw StartFailure(
                .joinData,
                "\(directory) contains the data of a cluster member, but the join token "
                    + "was issued by a node outside that cluster. Nothing was changed. If the "
                    + "cluster was restored or recovered without this node, delete the node's "
                    + "data with `warbler setup --uninstall --purge` and run the join command "
                    + "again."
            )
        }
        if snapshot != nil {
            writeError("This machine is already a cluster member, so the snapshot is ignored.")
        }
        return result(try DataDirectoryIdentity.read(in: directory), own, isNew: false)
    }

    private func open(
        _ snapshot: (path: String, recoveryFile: String)
    ) throws -> SnapshotReader {
        do {
            let text = try RecoveryFile.text(at: snapshot.recoveryFile) ?? ""
            let recovery: RecoveryFile
            do { recovery = try RecoveryFile(text) } catch {
                throw ArchiveError.unrecognized("\(snapshot.recoveryFile) \(error)")
            }
            return try SnapshotReader(snapshot.path, with: recovery.credentials)
        } catch {
            throw StartFailure(
                ArchiveError.versionCode(of: error) ?? ErrorCode.snapshotRead,
                "Cannot read the snapshot \(snapshot.path): \(error)"
            )
        }
    }

    /// Loads the snapshot. If that fails, the machine is still a member and copies all data from
    /// its peers.
    private func fill(
        from snapshot: (path: String, recoveryFile: String),
        _ admission: JoinAcceptance,
        _ root: RootKey
    ) throws {
        let seeded = SeededDirectory(configuration: configuration, root: root)
        do {
            var reader = try open(snapshot)
            let manifest = reader.manifest
            guard manifest.cluster == ClusterID(bytes: admission.keyRing.clusterID),
                manifest.history == admission.history
            else {
                throw ArchiveError.unrecognized(
                    "the snapshot belongs to a different cluster, or predates a restore or "
                        + "an accepted data loss"
                )
            }
            let entryCount = try seeded.fill(from: &reader, as: admission.node)
            writeError("Loaded \(entryCount) log entries from \(snapshot.path).")
        } catch {
            for name in ["state", "log"] {
                try DatabaseCopy.empty(configuration.data.directory + "/" + name)
            }
            writeError(
                "Cannot use the snapshot \(snapshot.path): \(error). This node will copy all "
                    + "data from the other nodes instead."
            )
        }
    }

    private func requestAdmission(
        from member: Member,
        _ secret: RequestSecret,
        with key: NodeKey
    ) throws -> JoinAcceptance {
        let given = PeerAddress.parts(of: host)
        let own = PeerAddress(
            host: given?.host ?? "",
            port: given?.port ?? ClusterLinks.freePort()
        )
        let listener = try Self.startListener(at: own, with: key) { _, _, reply in
            reply(.retryLater("the node is joining a cluster"))
        }
        defer { try? blocking { await listener.stop() } }
        let request = JoinRequest(
            secret: secret(key.peerKey, own),
            address: own,
            levels: BuildInfo.release.levels
        )
        var reason = ""
        for attempt in 1...Self.attemptsMax {
            let reply: JoinReply
            do {
                reply = try blocking {
                    try await JoinClient.send(
                        request,
                        at: member.address,
                        of: member.key,
                        with: key
                    )
                }
            } catch {
                throw StartFailure(
                    .joinUnreachable,
                    "Cannot connect to the cluster at \(member.address): \(error)"
                )
            }
            switch reply {
            case .admitted(let result): return result
            case .rejected(let why):
                throw StartFailure(.joinRefused, why)
            case .retryLater(let why): reason = why
            case .seedState: reason = "the reply is not a join reply"
            }
            // `SeedBootstrap` reports the reason and tries the other seeds.
            guard case .token = credential else { break }
            writeError("\(member.address) cannot add this node yet (\(reason)). Retrying.")
            if attempt < Self.attemptsMax { sleep(1) }
        }
        throw StartFailure(
            .joinUnreachable,
            "Cannot join the cluster yet: \(reason)"
        )
    }

    /// Listens for the connection that the member makes before it admits this machine. An
    /// unreachable node would never receive its replicas.
    static func startListener(
        at own: PeerAddress,
        with key: NodeKey,
        admit: @escaping PeerLinks.Admit
    ) throws -> PeerLinks {
        let listener = try PeerLinks(
            of: NodeID(0),
            in: ClusterID(high: 0, low: 0),
            key: key,
            receive: { _, _, _ in },
            admit: admit
        )
        let host = ClusterLinks.listeningHost(for: own.host)
        do {
            _ = try blocking {
                try await listener.start(listeningOn: PeerAddress(host: host, port: own.port))
            }
        } catch {
            throw StartFailure(
                .listen,
                "Cannot listen on cluster port \(own.port): \(error)"
            )
        }
        return listener
    }

    private func result(
        _ identity: DataDirectoryIdentity,
        _ own: NamedPeer,
        isNew: Bool
    ) -> JSONValue {
        [
            "server_name": .string(identity.serverName),
            "partitions": .integer(Int64(identity.partitions)),
            "node": .integer(Int64(own.peer.node.raw)),
            "name": .string(own.name),
            "joined": .bool(isNew),
        ]
    }
}

extension String {
    fileprivate var trimmingWhitespace: String {
        var text = self[...]
        while text.first?.isWhitespace == true { text.removeFirst() }
        while text.last?.isWhitespace == true { text.removeLast() }
        return String(text)
    }
}
