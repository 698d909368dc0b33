package import AdminProtocol
import BackupFormat
package import ClusterService
package import Configuration
import Encryption
import Glibc
import Homeserver
import KeyFiles
package import MatrixModel
import MultiRaft
package import NodeStorage
import Partitions
import Platform
import Primitives
import Projections
import RocksKeyValue
import Synchronization

/// The rebuild of a cluster from its surviving data, after a quorum loss or an accepted loss of log
/// entries. It runs on a node that may never become ready.
package struct ClusterRecovery: Sendable {
    let view: ClusterView
    let files: NodeFiles
    let configuration: Configuration
    let mode: StoreMode

    package init(view: ClusterView, files: NodeFiles, configuration: Configuration, mode: StoreMode)
    {
        self.view = view
        self.files = files
        self.configuration = configuration
        self.mode = mode
    }

    private static let lock = Mutex(())
    private static let replacementNotice =
        "The server keys will be replaced, which ends all sessions. "
    private static let replacedNotice =
        "The server keys were replaced, and all sessions have ended. Continue with "
        + "`warbler guide Incidents#respond-to-a-stolen-node`."
    private static let signOutNotice =
        "All users will be signed out, and clients will be refused until you admit them. "
    private static let keepNotice = "Users will stay signed in, even if their sign-out was lost. "
    private static let theftNotice =
        "If a node was stolen, use --compromised, even if you have already replaced the keys. "

    private var node: RocksNode { view.node }

    package func run(
        _ request: RecoverRequest,
        _ progress: (JSONValue) -> Void
    ) throws -> ClusterRecoverResponse {
        guard !request.keepSessions || !request.force && !request.compromised else {
            throw AdminFailure.badArgument(
                "--keep-sessions cannot be used with --force or --compromised."
            )
        }
        try checkMajorityIsLost()
        do {
            // Recovery does not share the lock of drills, because a drill can take hours.
            let result = try Self.lock.withLockIfAvailable { _ in
                let status = try view.clusterStatus()
                let others = status.nodes.map(\.id).filter { $0 != node.number && status.isUp($0) }
                return try withSurvivingData(others: others) {
                    try run(&$0, request, status, progress)
                }
            }
            if let result {
                // The node restarts after the admin socket has sent this response.
                if request.confirm { kill(getpid(), SIGTERM) }
                return result
            }
            throw AdminFailure(
                .adminBusy,
                "Quorum loss recovery is already in progress on this node."
            )
        } catch { throw AdminFailure.backup(error) }
    }

    /// Rebuilds the data of a single node after `warbler log accept-loss`, because the lost entries
    /// may have contained revocations and legal holds. The result takes effect at the next start.
    ///
    /// Call this after the partitions have started, and before any service does.
    ///
    /// - Parameter progress: Receives the percentage done once per second.
    /// - Throws: `StartFailure` if the log has further losses, or if the disk lacks space.
    package func completeAcceptedLoss(_ marker: LossMarker, progress: (Int) -> Void) throws {
        try withSurvivingData(others: []) { survivor in
            // A backup may have the lost entries, so a restore to a later time must read the old
            // timeline.
            let time = marker.completeUntil
            let pointInTime = min(time, survivor.agreed?.pointInTime ?? time)
            survivor.agreed?.pointInTime = pointInTime
            _ = try rebuild(from: &survivor, keepsSessions: marker.keepsSessions) { percent, _ in
                progress(percent)
            } confirm: { survivor in
                // The copy has blank entries in place of corrupt ones.
                guard survivor.lost == 0, survivor.corruptCounts.values.allSatisfy({ $0 == 0 })
                else {
                    throw StartFailure(
                        .logCorrupt,
                        "The log has losses that were not accepted. List them with "
                            + "`warbler log accept-loss`."
                    )
                }
                return false
            }
        }
    }

    private func withSurvivingData<Result>(
        others: [NodeID],
        _ body: (inout QuorumLossRecoverySource) throws -> Result
    ) throws -> Result {
        let check = RebuildCheck(files, for: "recovery")
        try check.clear()
        defer { try? check.clear() }
        let store = try check.makeStore()
        defer { try? store.close(flushing: false) }
        var keys = try check.makeRows([.keys], in: store)
        var survivor = try QuorumLossRecoverySource(
            SnapshotSource(node: node, directory: files.directory),
            others: others,
            by: view.links,
            keys: &keys
        )
        return try body(&survivor)
    }

    private func run(
        _ survivor: inout QuorumLossRecoverySource,
        _ request: RecoverRequest,
        _ status: ClusterStatus,
        _ progress: (JSONValue) -> Void
    ) throws -> ClusterRecoverResponse {
        let rows = try partitionReports(survivor, status.groups)
        let completeTime = survivor.agreed?.pointInTime ?? .zero
        // If the machine's clock was set back, the cluster continues after its last recorded time.
        let isAhead = completeTime.wallTime > WallTime.now
        let backups = readBackups()
        let obstacle = try findObstacle(survivor, backups, isForced: request.force)
        var replacesKeys = request.compromised || suggestsReplacedKeys(backups)
        guard request.confirm else {
            let options =
                request.compromised
                ? "--yes." : "--yes, and with either --compromised or --not-compromised."
            let sentences: [String] = [
                isAhead ? "The cluster's clock is ahead of this machine's clock. " : "",
                "This was a dry run. Writes after \(utc(completeTime)) may be lost, ",
                "and the other nodes will be removed permanently. ",
                request.keepSessions ? Self.keepNotice : Self.signOutNotice,
                replacesKeys ? Self.replacementNotice : Self.theftNotice,
                obstacle?.message ?? "To proceed, repeat the command with \(options)",
            ]
            return ClusterRecoverResponse(
                completeUntil: Int64(completeTime.milliseconds),
                partitions: rows,
                nextStep: sentences.joined()
            )
        }
        if let obstacle { throw obstacle }
        let written = try rebuild(
            from: &survivor,
            keepsSessions: request.keepSessions,
            stalledPartitions: partitionsOfLostRegions(status)
        ) {
            progress(["percent": .integer(Int64($0)), "remaining_seconds": .integer(Int64($1))])
        } confirm: { survivor in
            // The other nodes may have returned while the copy was written.
            try checkMajorityIsLost()
            let laterBackups = readBackups()
            if let obstacle = try findObstacle(survivor, laterBackups, isForced: request.force) {
                throw obstacle
            }
            if suggestsReplacedKeys(laterBackups) { replacesKeys = true }
            try checkNothingWasCommitted(since: survivor)
            return replacesKeys
        }
        let steps =
            (request.keepSessions ? [] : [AdmissionNotice.signedOut])
            + (replacesKeys ? [Self.replacedNotice] : [])
        return ClusterRecoverResponse(
            completeUntil: Int64(completeTime.milliseconds),
            nextStep: steps.isEmpty ? nil : steps.joined(separator: " "),
            entries: Int64(written.records),
            corruptEntries: Int64(survivor.lost)
        )
    }

    /// Writes the data directory of a new timeline, which replaces this node's at its next start.
    ///
    /// - Parameter confirm: Called when the copy is written. It throws to discard the copy, and
    ///   returns whether the server keys must be replaced.
    private func rebuild(
        from survivor: inout QuorumLossRecoverySource,
        keepsSessions: Bool,
        stalledPartitions: [PartitionID] = [],
        progress: (_ percent: Int, _ secondsLeft: Int) -> Void,
        confirm: (QuorumLossRecoverySource) throws -> Bool
    ) throws -> RestoredLogs {
        let directory = configuration.data.directory
        var settings = configuration
        settings.data.directory = RecoveredDirectory.path(in: directory)
        try RecoveredDirectory.remove(settings.data.directory)
        try checkDiskSpace()
        try NodeFiles.createDirectory(settings.data.directory)
        var isComplete = false
        // An abandoned directory would contain keys that are never destroyed.
        defer { if !isComplete { try? RecoveredDirectory.remove(settings.data.directory) } }
        let end = survivor.manifest.clock
        // The new key rings must accept the root key with which the node restarts.
        try files.completeRootRotation(configuration)
        let root = RootKey(secret: files.keyRings.root, warnings: [])
        var restored = RestoredDirectory(
            configuration: settings,
            mode: mode,
            root: root,
            keepsSessions: keepsSessions,
            stalledPartitions: stalledPartitions
        )
        restored.keptStore = .kept(
            node.map.all.reduce(into: [:]) { histories, partition in
                let rows = node.storedView().reader(partition)
                histories[partition] = try? (rows.counter(rows.keys.outboxFloor), rows.restarts())
            }
        )
        let written = try restored.fill(from: &survivor, until: end, progress: progress)
        let replacesKeys = try confirm(survivor)
        let seal = try restored.seal()
        try seal.distrustGenerations(before: files.keyRings.seal.firstTrustedGeneration)
        if replacesKeys {
            // The node adds the generation that the seal demands before it serves clients.
            let newest = try node.storedView().reader(.keys).serverKeyGenerations().last?.number
            try seal.distrustGenerations(before: (newest ?? 0) + 1)
        }
        isComplete = true
        try files.auditSpool.move(to: seal) { try RecoveredDirectory.commit(in: directory) }
        return written
    }

    /// Returns whether the other nodes may have replaced stolen keys after this node lost contact.
    private func suggestsReplacedKeys(_ backups: Backups) -> Bool {
        backups.unverified != nil
    }

    /// Returns the partitions of the lost regions other than the home region. Such a region keeps
    /// working while it is cut off, and leaves no evidence of that in a backup.
    private func partitionsOfLostRegions(_ status: ClusterStatus) -> [PartitionID] {
        let topology = node.topology
        return node.map.all.filter { partition in
            guard topology.goal(of: partition) == .zone, !topology.followsControl(partition),
                let region = topology.region(of: partition)
            else { return false }
            return !topology.members(in: region).contains { status.isUp($0.id) }
        }
    }

    private func checkMajorityIsLost() throws(AdminFailure) {
        let status = try view.clusterStatus()
        // Corrupt replicas can also be fetched from other nodes. If no other node is up, what
        // remains of them has to be used.
        let lacksCopies = status.awaited > 0
        guard
            !lacksCopies
                || !status.nodes.contains(where: { $0.id != status.own && status.isUp($0.id) })
        else {
            throw AdminFailure(
                .clusterQuorum,
                """
                Some replicas on this node are missing or corrupt, and other nodes are \
                running. Run the recovery on one of those nodes. If their replicas are \
                also incomplete, stop those nodes and try again here.
                """
            )
        }
        guard lacksCopies || !status.withoutQuorum.isEmpty else {
            throw AdminFailure(
                .clusterQuorum,
                "The cluster still has a quorum, so quorum loss recovery is not "
                    + "needed. See `warbler cluster status`."
            )
        }
    }

    /// Returns why a recovery would now lose writes or leave a second cluster running, or nil if it
    /// can proceed.
    private func findObstacle(
        _ survivor: QuorumLossRecoverySource,
        _ backups: Backups,
        isForced: Bool
    ) throws -> AdminFailure? {
        let status = try view.clusterStatus()
        let lost = Set(status.withoutQuorum)
        // A sole voter cannot be deprived of its quorum if it is the node that recovers.
        let writable = status.groups.count { $0.voters.count > 1 && !lost.contains($0.partition) }
        guard writable == 0 else {
            return AdminFailure(
                .clusterQuorum,
                "\(writable) of \(status.groups.count) partitions still have a quorum and "
                    + "accept writes, which the recovery would lose. If a region is lost, use --region. "
                    + "Otherwise, first stop the other running nodes one at a time, until no "
                    + "partition has a quorum. See "
                    + "`warbler guide Failures#recover-from-region-loss`."
            )
        }
        guard !isForced, let evidence = try evidenceOfRunningNodes(survivor, backups) else {
            return nil
        }
        return AdminFailure(
            .clusterSplit,
            evidence + " If you are sure that the other nodes are switched off, and you accept "
                + "the loss of their newer data, add --force."
        )
    }

    /// Throws if this node has applied an entry that the recovered copy lacks.
    private func checkNothingWasCommitted(since survivor: QuorumLossRecoverySource) throws {
        for partition in survivor.partitions {
            let known = survivor.agreed?.ends[partition] ?? .zero
            guard node.applied(partition) > max(known, try survivor.end(of: partition).index)
            else { continue }
            throw AdminFailure(
                .clusterQuorum,
                "Partition \(partition) received new writes during the recovery, so "
                    + "nothing was changed. Check that no partition has a quorum, and try again."
            )
        }
    }

    /// Throws unless there is space for a second copy of the log and the state store.
    private func checkDiskSpace() throws {
        guard let shortage = try DiskReserve(configuration).shortage(forCopyOf: ["log", "state"])
        else { return }
        throw StartFailure(
            .diskLow,
            "The recovery needs \(shortage). Free some space and try again. An accepted loss leaves "
                + "the directories *-before-loss-*, which you can delete."
        )
    }

    /// Describes the surviving data of each partition.
    ///
    /// - Parameter groups: The status of the partitions before `survivor` was read.
    private func partitionReports(
        _ survivor: QuorumLossRecoverySource,
        _ groups: [ClusterStatus.Group]
    ) throws -> [ClusterRecoverResponse.Partition] {
        try survivor.partitions.map { partition in
            let (last, other) = try survivor.end(of: partition)
            let completeUntil = survivor.completeUntil[partition] ?? .zero
            let applied = survivor.agreed?.ends[partition] ?? .zero
            let committed = groups.first { $0.partition == partition }?.committed ?? .zero
            return .init(
                partition: partition.description,
                completeUntil: Int64(completeUntil.milliseconds),
                entries: Int64(last.raw),
                source: other.map { "node \($0)" } ?? "this node",
                unacknowledgedEntries: Int64(last.raw - min(last.raw, applied.raw)),
                missingEntries: Int64(
                    max(
                        committed.raw - min(committed.raw, last.raw),
                        survivor.corruptCounts[partition] ?? 0
                    )
                )
            )
        }
    }
}
