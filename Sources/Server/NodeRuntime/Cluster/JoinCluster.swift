package import AdminProtocol
import Backups
package import Configuration
import Encryption
import Glibc
import KeyFiles
import LogFiles
import PeerLinks
import Primitives
import RocksKeyValue
import Platform

/// Makes an empty data folder that of a new node: asks a member to be let in, and keeps what it says. The
/// next start then fetches everything else.
package struct JoinCluster {
    let configuration: Configuration
    let mode: StoreMode
    let line: String
    /// Where others reach this machine, with a port if it matters; empty for where the member sees it call from.
    let host: String
    /// A snapshot to begin with, and the file with its recovery key.
    package var seed: (snapshot: String, recoveryFile: String)?

    package init(configuration: Configuration, mode: StoreMode, line: String, host: String) {
        self.configuration = configuration
        self.mode = mode
        self.line = line
        self.host = host
    }

    /// A cluster that elects a leader takes a few seconds.
    private static var attemptsMax: Int { 30 }

    // MARK: Joining that was cut off

    private static func note(in directory: String) -> String { directory + "/joining" }

    private static func isCutOff(_ directory: String) -> Bool {
        access(note(in: directory), F_OK) == 0
    }

    /// Half of what a snapshot has would pass for a log that lost its end.
    static func checkIsWhole(_ directory: String) throws {
        guard !isCutOff(directory) else {
            throw StartFailure(
                "E-JOIN-INTERRUPTED",
                "An earlier attempt to join a cluster was interrupted. Run the same join "
                    + "command again.",
                exitStatus: 78
            )
        }
    }

    // MARK: Joining

    package func run() throws -> AdminValue {
        let directory = configuration.data.directory
        try NodeFiles.claimFolder(directory)
        let keys = directory + "/keys"
        let cluster = ClusterRingFile(directory: keys)
        let isCutOff = Self.isCutOff(directory)
        if !isCutOff, cluster.exists, let file = try PeersFile.read(in: directory),
            let own = file.nodes.first(where: { $0.peer.node == file.own })
        {
            return try answerAgain(file, own)
        }
        // Until another cluster has let this machine in, the folder goes on saying what it is.
        let isLeftOver = try NodeFiles.isLeftOver(directory)
        guard isLeftOver || isCutOff || !NodeFiles.hasLog(directory) else {
            throw StartFailure(
                "E-JOIN-DATA",
                "Cannot join a cluster, because \(directory) contains the data of a "
                    + "single-node server. Nothing was changed. Use an empty data directory.",
                exitStatus: 78
            )
        }
        let line = try readToken()
        guard host.isEmpty || PeerAddress.parts(of: host) != nil else {
            throw StartFailure(
                "E-JOIN-ADDRESS",
                "\(host) is not a valid address for this node. Specify a host name or an "
                    + "IP address, optionally followed by a port.",
                exitStatus: 64
            )
        }
        // Before the line is used up.
        if let seed { _ = try open(seed) }
        let root = try NodeFiles.rootKey(configuration)
        try NodeFiles.makeFolder(keys)
        let ring = try RingKeeper<KeyRing>(keys, root: root.secret, isNew: true).ring
        let welcome = try ask(line, with: ClusterLinks.key(of: ring))
        guard let own = welcome.peers.first(where: { $0.peer.node == welcome.node }),
            let port = own.peer.address?.port
        else {
            throw StartFailure(
                "E-JOIN-REFUSED",
                "The cluster's join response does not list this node. Run the join command again.",
                exitStatus: 75
            )
        }
        guard welcome.peers.contains(where: { $0.peer.key == line.host && $0.peer.address != nil })
        else {
            throw StartFailure(
                "E-JOIN-REFUSED",
                "The cluster's join response has no address for the node that issued the "
                    + "join token. Run the join command again.",
                exitStatus: 75
            )
        }
        try TextFile.write("this machine is joining a cluster\n", to: Self.note(in: directory))
        // There is no log that anybody could read: what lies beside it would pass for this node's.
        for name in ["state", "log", "mark", "seeded"] {
            try RecoveredFolder.remove("\(directory)/\(name)")
        }
        let identity = FolderIdentity(
            serverName: welcome.serverName,
            partitions: Int(welcome.partitions),
            mode: mode.name
        )
        try identity.write(in: directory)
        let file = PeersFile(own: welcome.node, port: port, nodes: welcome.peers)
        try file.write(in: directory)
        if cluster.exists { try cluster.destroy() }
        _ = try cluster.create(
            ClusterRing(joining: welcome.ring, root: root.secret, random: Entropy.bytes)
        )
        if let seed { try fill(from: seed, welcome, root) }
        try removeFile(Self.note(in: directory))
        try NodeFiles.syncFolder(of: Self.note(in: directory))
        return answer(identity, own, isNew: true)
    }

    private func readToken() throws -> JoinLine {
        // From standard input: what is on a command line, others can see.
        let typed = line == "-" ? readLine() ?? "" : line
        guard let line = JoinLine(typed.trimmingWhitespace) else {
            throw StartFailure(
                "E-JOIN-TOKEN",
                "The join token is malformed. Copy the complete command that `warbler "
                    + "cluster add` printed.",
                exitStatus: 64
            )
        }
        return line
    }

    /// The same line once more does no harm, nor does a second one. One of another cluster would: this machine would go on
    /// in the one that it was in.
    private func answerAgain(_ file: PeersFile, _ own: NamedPeer) throws -> AdminValue {
        let directory = configuration.data.directory
        let line = try readToken()
        guard file.nodes.contains(where: { $0.peer.key == line.host }) else {
            throw StartFailure(
                "E-JOIN-DATA",
                "\(directory) contains the data of a cluster member, but the join token "
                    + "was issued by a node outside that cluster. Nothing was changed. If the "
                    + "cluster was restored or recovered without this node, delete the node's "
                    + "data with `Deploy/run --uninstall --purge` and run the join command again.",
                exitStatus: 78
            )
        }
        if seed != nil {
            writeError("This machine is already a cluster member, so the snapshot is ignored.")
        }
        return answer(try FolderIdentity.read(in: directory), own, isNew: false)
    }

    private func open(
        _ seed: (snapshot: String, recoveryFile: String)
    ) throws -> SnapshotReader {
        do {
            guard let text = try readSmallFile(seed.recoveryFile),
                let recovery = RecoveryFile(String(decoding: text, as: UTF8.self))
            else {
                throw ArchiveError.foreign("\(seed.recoveryFile) does not contain a recovery key")
            }
            return try SnapshotReader(seed.snapshot, with: recovery.opener)
        } catch {
            throw StartFailure(
                ArchiveError.versionCode(of: error) ?? "E-SNAPSHOT-READ",
                "Cannot read the snapshot \(seed.snapshot): \(error)",
                exitStatus: 78
            )
        }
    }

    /// Where that fails, this machine is a node all the same, and the others send everything.
    private func fill(
        from seed: (snapshot: String, recoveryFile: String),
        _ welcome: JoinAnswer,
        _ root: RootKey
    ) throws {
        let folder = SeededFolder(configuration: configuration, mode: mode, root: root)
        do {
            var reader = try open(seed)
            let manifest = reader.manifest
            guard manifest.cluster == ClusterID(bytes: welcome.ring.clusterID),
                manifest.history == welcome.history
            else {
                throw ArchiveError.foreign(
                    "the snapshot belongs to a different cluster, or predates a restore or "
                        + "an accepted data loss"
                )
            }
            let records = try folder.fill(from: &reader, as: welcome.node)
            writeError("Loaded \(records) log entries from \(seed.snapshot).")
        } catch {
            for name in ["state", "log"] {
                try DatabaseCopy.empty(configuration.data.directory + "/" + name)
            }
            writeError(
                "Cannot use the snapshot \(seed.snapshot): \(error). This node will copy all "
                    + "data from the other nodes instead."
            )
        }
    }

    private func ask(_ line: JoinLine, with key: NodeKey) throws -> JoinAnswer {
        let given = PeerAddress.parts(of: host)
        let own = PeerAddress(
            host: given?.host ?? "",
            port: given?.port ?? ClusterLinks.freePort()
        )
        let door = try openDoor(at: own, with: key)
        defer { try? blocking { await door.stop() } }
        let request = JoinRequest(secret: line.secret, address: own)
        var reason = ""
        for attempt in 1...Self.attemptsMax {
            let reply: JoinReply
            do {
                reply = try blocking {
                    try await JoinCall.ask(request, at: line.address, of: line.host, with: key)
                }
            } catch {
                throw StartFailure(
                    "E-JOIN-UNREACHABLE",
                    "Cannot connect to the cluster at \(line.address): \(error)",
                    exitStatus: 75
                )
            }
            switch reply {
            case .admitted(let answer): return answer
            case .turnedAway(let why):
                throw StartFailure("E-JOIN-REFUSED", why, exitStatus: 77)
            case .notYet(let why): reason = why
            }
            writeError("\(line.address) cannot add this node yet (\(reason)). Retrying.")
            if attempt < Self.attemptsMax { sleep(1) }
        }
        throw StartFailure(
            "E-JOIN-REFUSED",
            "Cannot join the cluster yet: \(reason)",
            exitStatus: 75
        )
    }

    /// The member calls back before it lets this machine in: one that nobody can call would wait for its copies for ever.
    private func openDoor(at own: PeerAddress, with key: NodeKey) throws -> PeerLinks {
        let door = try PeerLinks(
            of: NodeID(0),
            in: ClusterID(high: 0, low: 0),
            key: key,
            receive: { _, _, _ in }
        )
        let host = ClusterLinks.listeningHost(for: own.host)
        do {
            _ = try blocking {
                try await door.start(listeningOn: PeerAddress(host: host, port: own.port))
            }
        } catch {
            throw StartFailure(
                "E-LISTEN",
                "Cannot listen on cluster port \(own.port): \(error)",
                exitStatus: 75
            )
        }
        return door
    }

    private func answer(_ identity: FolderIdentity, _ own: NamedPeer, isNew: Bool) -> AdminValue {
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
