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

    /// A target and its newest manifest, which is nil if this node cannot verify it.
    typealias Backup = (target: String, manifest: BackupManifest?)

    /// Returns why the unreachable nodes seem to be running, or nil if there is no evidence.
    ///
    /// The leader of the control partition writes the backup, so a manifest is compared with this
    /// node's copy of that partition. A region that lost its own voters long ago causes no alarm.
    func evidenceOfRunningNodes(
        _ survivor: QuorumLossRecoverySource,
        _ backups: [Backup]
    ) throws -> String? {
        if let alarm = view.splitBrain.alarm { return alarm }
        if let voter = try voterBehindBrokenLink() {
            return "This node cannot reach the voter with the ID \(voter), but another node can. "
                + "The voter is running behind a network partition, and a recovery would create a "
                + "second cluster."
        }
        let contact = (survivor.completeUntil[.control] ?? .zero).wallTime
        let threshold = contact.adding(milliseconds: Self.contactMarginMilliseconds)
        for (target, manifest) in backups {
            guard let manifest else {
                return "This node cannot verify the newest manifest of the backup \(target). The "
                    + "other nodes have probably replaced stolen server keys after this node lost "
                    + "contact, so the recovery would replace the keys too, and end all sessions."
            }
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

    /// Returns the newest manifest of each backup target that can be read in time.
    func readBackups() -> [Backup] {
        let node = view.node
        // The credentials of the targets are encrypted with a server key.
        guard case .found = node.key(ServerSecret.tokenMAC.rawValue),
            let plans = try? node.storedView().reader(.control).backupPlans()
        else { return [] }
        let source = SnapshotSource(node: node, directory: files.directory)
        let found = Shared<[Backup]>([])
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
                    if let manifest { found.withLock { $0.append((target, manifest)) } }
                } catch ArchiveError.corrupt {
                    found.withLock { $0.append((target, nil)) }
                } catch {
                    // A target that cannot be read is no evidence.
                }
            }
        }
        _ = reads.wait(timeout: .now() + .seconds(Self.readTimeoutSeconds))
        return found.withLock { $0 }
    }
}
