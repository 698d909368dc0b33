package import Configuration
import Encryption
import Glibc
import KeyFiles
package import Logging
package import NodeStorage
import Observability
import PeerLinks
import Platform
import Primitives

/// The startup step that gives a node without data its cluster.
///
/// The node joins any seed that belongs to a cluster. The first seed creates a cluster only after
/// `warblerd --init`, because empty volumes may be unmounted ones, and only if every other seed
/// answers that it is empty, because a silent seed may hold the real data.
package struct SeedBootstrap {
    private static var retryMicroseconds: UInt32 { 500_000 }

    private let configuration: Configuration
    private let mode: StoreMode
    private let health: Health
    private let logger: Logger
    /// A temporary identity for queries, so that waiting creates no files.
    private let key = NodeKey(SecretKey(drawnBy: Entropy.bytes))

    package init(
        _ configuration: Configuration,
        _ mode: StoreMode,
        _ health: Health,
        _ logger: Logger
    ) {
        self.configuration = configuration
        self.mode = mode
        self.health = health
        self.logger = logger
    }

    /// Lets the first seed create a cluster. It takes no lock, because the node may be waiting.
    package static func permitCreation(_ configuration: Configuration, _ mode: StoreMode) throws {
        if let seeds = SeedList(configuration.cluster), seeds.addresses[0] != seeds.own {
            throw StartFailure(
                .config,
                "This node is not the first seed",
                remedy: "Run the command on \(seeds.addresses[0])."
            )
        }
        let directory = configuration.data.directory
        try NodeFiles.createDirectory(directory)
        try DataDirectoryIdentity(configuration, mode).check(in: directory) { _ in }
    }

    /// Blocks until the node has joined or created a cluster. The data directory must be locked.
    ///
    /// - Parameter reread: Reads the configuration again, so that a corrected list or secret needs
    ///   no restart.
    package func run(reread: () throws -> Configuration) throws {
        guard var seeds = SeedList(configuration.cluster) else { return }
        // A missing root key is an error now, not after the other seeds have started.
        _ = try NodeFiles.rootKey(configuration)
        var reported = ""
        while let reason = try attempt(seeds) {
            health.add(.waitingForSeeds, hint: reason)
            if reason != reported {
                logger.log(.warning, "waiting for the seed nodes", [.reason: LogValue(reason)])
            }
            reported = reason
            seeds = (try? SeedList(reread().cluster)) ?? seeds
        }
        health.remove(.waitingForSeeds)
    }

    /// Returns nil on success, or the reason why the node must keep waiting.
    private func attempt(_ seeds: SeedList) throws -> String? {
        let directory = configuration.data.directory
        // A node that was removed, or that was admitted, knows that a cluster exists.
        let isNew =
            try PeersFile.readUnverified(in: directory) == nil
            && !JoinMarker.isInterrupted(directory)
        let listener = try JoinCluster.startListener(at: seeds.own, with: key) {
            [server = key.peerKey] request, client, reply in
            reply(
                isNew
                    ? seeds.reply(.empty, to: request, client: client, server: server)
                    : .retryLater("the node is joining a cluster")
            )
        }
        var members: [(address: PeerAddress, key: PeerKey)] = []
        var problems: [String] = []
        for address in seeds.addresses where address != seeds.own {
            switch seeds.query(address, with: key) {
            case .claim(.empty, _): break
            case .claim(_, let key): members.append((address, key))
            case .unknown(let problem): problems.append("\(address) \(problem)")
            }
        }
        let mayCreate =
            isNew && problems.isEmpty && seeds.addresses.first == seeds.own
            && (try? DataDirectoryIdentity.read(in: directory)) != nil
        // Other seeds query this node while it waits. The random delay keeps two nodes from closing
        // their ports in step.
        if members.isEmpty, !mayCreate {
            usleep(Self.retryMicroseconds + .random(in: 0..<Self.retryMicroseconds))
        }
        try? blocking { await listener.stop() }
        guard members.isEmpty else { return try join(through: members, seeds) }
        guard mayCreate else {
            return problems.isEmpty
                ? "all seeds are empty; if they should have data, check that their volumes are "
                    + "mounted, or restore a backup; to create a new server, run `warblerd --init` with the same "
                    + "configuration on the first seed, \(seeds.addresses[0])"
                : problems.joined(separator: "; ")
        }
        logger.log(.notice, "creating a new cluster; all seeds are empty")
        return nil
    }

    /// Asks each member for admission. Returns nil on success, or the last reason for a refusal.
    private func join(
        through members: [(address: PeerAddress, key: PeerKey)],
        _ seeds: SeedList
    ) throws -> String? {
        var reason = ""
        for member in members {
            do {
                try JoinCluster(configuration: configuration, mode: mode, seeds, through: member)
                    .join()
                logger.log(.notice, "joined the cluster", [.address: LogValue(member.address)])
                return nil
            } catch let failure as StartFailure
                where [ErrorCode.joinRefused, ErrorCode.joinUnreachable].contains(failure.code)
            {
                reason = failure.message
            }
        }
        usleep(Self.retryMicroseconds)
        return reason
    }
}
