package import AdminProtocol
package import Configuration
import Encryption
import KeyFiles
import KeyValue
import Observability
import PeerLinks
import Platform
import Primitives
import RocksKeyValue

/// The work of `warbler migrate`, which brings the data directory of a stopped node from feature
/// level 1 to level 2.
///
/// A normal start never raises the level, because one restarted node would end the rollback of a
/// running cluster. See `Specs/Formats/DataDirectory.md`.
package struct DirectoryMigration {
    private let configuration: Configuration
    private var directory: String { configuration.data.directory }

    package init(_ configuration: Configuration) { self.configuration = configuration }

    /// Returns the end of the message with which a node refuses a directory that needs a migration,
    /// or nil if a directory at this level needs none.
    static func refusal(at level: FeatureLevel) -> String? {
        guard level < .lowest else { return nil }
        return "is at feature level \(level) and needs a migration. Nothing was changed. Stop all "
            + "nodes, and run `warbler migrate` on each. See `warbler guide Upgrade`."
    }

    /// Performs the steps that remain. A dry run takes no lock, so the node may be running.
    ///
    /// - Parameter report: Receives a message for the administrator at each long step.
    /// - Throws: `StartFailure` if the directory cannot be migrated now.
    package func run(
        _ request: MigrationRequest,
        report: (String) -> Void
    ) throws -> MigrationResponse {
        do { try DataDirectoryLinks.checkAreAbsent(in: directory) } catch {
            throw StartFailure(error)
        }
        if !request.dryRun, NodeFiles.exists(directory) {
            // The directory of a later release must stay untouched.
            if (try? DataDirectoryIdentity.read(in: directory))?.level != .first {
                try DataDirectoryIdentity.checkVersion(in: directory, for: BuildInfo.release)
            }
            try NodeFiles.lock(directory)
            try RecoveredDirectory.finish(in: directory)
        }
        let identity = try DataDirectoryIdentity.read(in: directory)
        let needsLevel = identity.level < .lowest
        let peers = try PeersFile.readUnverified(in: directory)
        var response = MigrationResponse(
            needed: needsLevel,
            convertsFiles: request.dryRun && FileAuthentication.hasOlderFiles(in: directory),
            otherNodes: Int64(peers?.isRemoved == true ? 0 : peers?.others.count ?? 0)
        )
        guard !request.dryRun else { return response }
        if needsLevel, !request.ignorePeers, let peers, !peers.isRemoved {
            try checkAreStopped(peers.others)
        }
        // Everything that can refuse the migration precedes the first change.
        let files = try fileAuthentication(partitions: identity.partitions)
        if let files, !files.isComplete {
            try checkFreeSpace()
            response.convertsFiles = true
        }
        if !needsLevel { try files?.setOutdatedRowsAside(report: report) }
        try DataDirectoryIdentity.raiseLevel(to: .lowest, in: directory)
        try files?.complete(report: report)
        return response
    }

    /// Returns nil if the directory has no key rings, because its node has never started or was
    /// removed from its cluster.
    private func fileAuthentication(partitions: Int) throws -> FileAuthentication? {
        guard try !NodeFiles.isLeftOver(directory), !JoinMarker.isInterrupted(directory),
            try NodeFiles.hasLog(directory) || PeersFile.readUnverified(in: directory) != nil
        else { return nil }
        let root = try NodeFiles.rootKey(configuration)
        let keyRings = try NodeKeyRings(in: directory, root: root.secret, isNew: false)
        return FileAuthentication(keyRings, partitions: partitions)
    }

    /// The peer handshake contains no feature level, so a running node may be of the old release.
    private func checkAreStopped(_ peers: [NamedPeer]) throws {
        for other in peers {
            guard let address = other.peer.address, JoinClient.isListening(at: address) else {
                continue
            }
            throw StartFailure(
                .nodeLocked,
                "Cannot migrate while node \(other.name) is running at \(address). Nothing was "
                    + "changed. Stop all nodes first. If the running nodes have already been "
                    + "migrated, add --ignore-peers."
            )
        }
    }

    /// The conversion copies one file at a time, and the MACs enlarge each file by less than 2 %.
    private func checkFreeSpace() throws {
        let sizes = try FileAuthentication.databases(in: directory).filter(NodeFiles.exists)
            .flatMap { try RocksKeyValueStore.storedFiles(in: $0).map(\.bytes) }
        let needed = (sizes.max() ?? 0) + sizes.reduce(0, +) / 50
        let free = DiskReserve(configuration).freeBytes
        guard free < needed else { return }
        throw StartFailure(
            .diskFull,
            "The migration needs \((needed >> 20) + 1) MiB of disk space in \(directory), but only "
                + "\(free >> 20) MiB is free. Nothing was changed. Free some space."
        )
    }
}
