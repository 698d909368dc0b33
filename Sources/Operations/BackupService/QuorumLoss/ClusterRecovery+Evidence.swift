import BackupFormat
import ClusterService
import Dispatch
import Encryption
import Homeserver
import MultiRaft
import NodeStorage
import Partitions
import Platform
import Primitives

/// The search for evidence that the unreachable nodes are still running.
extension ClusterRecovery {
    /// The time limit for reading the backup targets, which may be as unreachable as the nodes.
    private static var readTimeoutSeconds: Int { 10 }
    /// The time by which a backup can be ahead of a node that is in contact, in milliseconds.
    private static var contactMarginMilliseconds: UInt64 { 5_000 }
    /// The age up to which a manifest shows that its writer is running, in milliseconds.
    private static var recentMilliseconds: UInt64 { 60_000 }

    /// The backup targets that could be read.
    struct Backups {
        /// The newest manifest of each target that this node can verify.
        var manifests: [String: BackupManifest] = [:]
        /// A target that is signed with server keys that this node lacks.
        var unverified: String?
    }

    /// Returns why the unreachable nodes seem to be running, or nil if there is no evidence.
    ///
    /// The leader of the control partition writes the backup, so a manifest is compared with this
    /// node's copy of that partition. A region that lost its own voters long ago causes no alarm.
    func evidenceOfRunningNodes(
        _ survivor: QuorumLossRecoverySource,
        _ backups: Backups
    ) throws -> String? {
        if let alarm = view.splitBrain.alarm { return alarm }
        if let voter = try voterBehindBrokenLink() {
            return "This node cannot reach the voter with the ID \(voter), but another node can. "
                + "The voter is running behind a network partition, and a recovery would create a "
                + "second cluster."
        }
        if let target = backups.unverified {
            return "This node cannot verify the newest files of the backup \(target). The other "
                + "nodes have probably rotated the server keys after this node lost contact, and may "
                + "still be running. The reason can be a theft, so the recovery would replace the "
                + "keys too."
        }
        let contact = (survivor.completeUntil[.control] ?? .zero).wallTime
        let threshold = contact.adding(milliseconds: Self.contactMarginMilliseconds)
        for (target, manifest) in backups.manifests {
            guard manifest.latestClock.wallTime > threshold else { continue }
            // A node that has restarted knows only roughly when it lost contact.
            let isRecent =
                manifest.writtenAt.adding(milliseconds: Self.recentMilliseconds) > WallTime.now
            let hasMoreEntries = try manifest.ends.contains {
                try $0.value > survivor.end(of: $0.key).index
            }
            guard isRecent || hasMoreEntries else { continue }
            return "This node lost contact with the cluster at \(utc(contact)), but another node "
                + "wrote to the backup \(target) at \(utc(manifest.writtenAt)). The unreachable "
                + "nodes are probably still running behind a network partition, and a recovery "
                + "would create a second cluster."
        }
        return nil
    }

    /// Returns a voter that this node does not reach although one of its peers does, or nil.
    private func voterBehindBrokenLink() throws -> NodeID? {
        let status = try view.clusterStatus()
        let unreached = status.nodes.first { $0.id == status.own }?.unreached ?? []
        return unreached.first { node in status.groups.contains { $0.voters.contains(node) } }
    }

    /// Reads the backup targets that respond in time.
    func readBackups() -> Backups {
        let node = view.node
        // The credentials of the targets are encrypted with a server key.
        guard case .found = node.key(ServerSecret.tokenMAC.rawValue),
            let plans = try? node.storedView().reader(.control).backupPlans()
        else { return Backups() }
        let source = SnapshotSource(node: node, directory: files.directory)
        let found = Shared(Backups())
        let reads = DispatchGroup()
        for (target, plan) in plans {
            DispatchQueue(label: "backup-check").async(group: reads) {
                guard let keys = try? source.backupKeys,
                    let place = try? source.open(target, by: plan, fence: nil)
                else { return }
                do {
                    let manifest = try place.newestManifest(
                        signedBy: keys.anySigner,
                        isStrict: true
                    )
                    found.withLock { $0.manifests[target] = manifest }
                    if try keys.lacksGeneration(ofWriterOf: place) {
                        found.withLock { $0.unverified = target }
                    }
                } catch ArchiveError.corrupt {
                    found.withLock { $0.unverified = target }
                } catch {
                    // A target that cannot be read is no evidence.
                }
            }
        }
        _ = reads.wait(timeout: .now() + .seconds(Self.readTimeoutSeconds))
        return found.withLock { $0 }
    }
}
