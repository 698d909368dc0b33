import AdminProtocol
import BackupFormat
import BackupService
import ClusterService
import Credentials
import GatewayCore
import Homeserver
import MatrixModel
import MultiRaft
import NodeStorage
import Partitions
import Primitives
import Projections
import Queries

/// A reporter of the `regions` section of `cluster.status`.
///
/// It reads only local replicas, so that it works during a network cut. A replica without a quorum
/// may be out of date, so everything that depends on such a replica is reported as unknown.
struct RegionReporter {
    private let server: AdminCommands
    private let topology: Topology
    private let cluster: ClusterStatus
    /// The partitions whose quorum this node reaches.
    private let available: Set<PartitionID>
    private var node: RocksNode { server.node }

    /// Returns nil unless a placement policy applies and this node has all its replicas.
    init?(_ server: AdminCommands) throws {
        (self.server, topology) = (server, server.node.topology)
        guard topology.effectivePolicy != nil else { return nil }
        cluster = try server.view.clusterStatus()
        guard cluster.awaited == 0 else { return nil }
        available = Set(server.node.map.groups).subtracting(cluster.withoutQuorum)
    }

    func regions() throws -> [RegionStatus] {
        let recovery = try node.view().reader(.control).regionRecovery()
        // The partitions of a lost region already count as those of the home region. The recovery
        // does not list them until its first phase has ended.
        var recovering: [PartitionID] = []
        if let recovery, recovery.phase != .complete,
            let index = topology.regions.firstIndex(of: recovery.region)
        {
            recovering = recovery.partitions + node.map.reservedBlock(index)
        }
        let backups = try confirmedBackups()
        return try topology.regions.compactMap { name in
            if let recovery, recovery.region == name, recovery.phase != .complete {
                var region = RegionStatus(name: name, state: .recovering)
                region.recoveryPhase = "\(recovery.phase)"
                (region.messages, region.logins, region.administration) = (false, false, false)
                return region
            }
            guard !topology.members(in: name).isEmpty else { return nil }
            let own = node.map.shipped.filter {
                topology.region(of: $0) == name && !recovering.contains($0)
            }
            var region = availability(of: name, leading: own)
            try addQueues(of: own, to: &region)
            addBackup(of: own, from: backups, to: &region)
            return region
        }
    }

    private func availability(of name: String, leading own: [PartitionID]) -> RegionStatus {
        let members = topology.members(in: name).map(\.id)
        let hasControl = available.contains(.control)
        let hasOwnQuorum = own.contains { topology.goal(of: $0) == .zone }
        guard members.contains(where: { cluster.isUp($0) }) else {
            var region = RegionStatus(name: name, state: .unreachable)
            guard hasControl else { return region }
            let ticks = cluster.nodes.filter { members.contains($0.id) }.compactMap(\.silentTicks)
            region.autonomyEndsAt =
                ticks.min().map {
                    autonomyEnd(
                        afterSilenceOf: $0 * 1_000 / ClusterView.ticksPerSecond,
                        canQueueLocks: hasOwnQuorum
                    )
                } ?? "unknown"
            return region
        }
        let hasQuorum = available.isSuperset(of: own.isEmpty ? node.map.shared : own)
        let isCutOff =
            !hasControl && !(own.contains(.control) && topology.goal(of: .control) == .zone)
        let hasEnded = !hasControl && server.gateway.hasAutonomyEnded
        let state: RegionStatus.State =
            hasEnded ? .autonomyEnded : isCutOff ? .cutOff : hasQuorum ? .connected : .noQuorum
        var region = RegionStatus(name: name, state: state)
        let rooms = topology.roomPartitions(in: name)
        let hasOwnAccounts = !own.contains(.control)
        region.messages = .bool(!hasEnded && available.isSuperset(of: rooms))
        region.logins = .bool(
            !hasEnded && available.isSuperset(of: hasOwnAccounts ? rooms : node.map.shared)
        )
        region.administration = .bool(hasControl && available.contains(.audit))
        if isCutOff {
            region.autonomyEndsAt = autonomyEnd(
                afterSilenceOf: node.homeSilenceMilliseconds,
                canQueueLocks: node.lockQueue != nil
            )
        }
        return region
    }

    private func autonomyEnd(afterSilenceOf milliseconds: UInt64, canQueueLocks: Bool) -> JSONValue
    {
        let limit = TokenFreshnessLimits(server.configuration)
            .multiRegionLimit(canQueueLocks: canQueueLocks)
        let end = server.gateway.time.adding(milliseconds: limit)
            .subtracting(milliseconds: milliseconds)
        return .integer(Int64(end.milliseconds))
    }

    private func addQueues(of own: [PartitionID], to region: inout RegionStatus) throws {
        let (view, reads) = (node.view(), server.gateway.reading.localView())
        let inside = Set(own)
        func toDeviceCount(
            from sources: [PartitionID],
            to targets: [PartitionID]
        ) throws -> JSONValue {
            let limit = RegionStatus.countMax
            return .integer(
                Int64(try reads.queuedToDeviceMessages(from: sources, to: targets, limit: limit))
            )
        }
        func lockedUsers(in queues: [PartitionID]) throws -> Set<UserID> {
            try queues.reduce(into: []) { users, queue in
                users.formUnion(
                    try view.reader(queue).usersWithPendingLocks {
                        view.reader(node.partition(of: $0))
                    }
                )
            }
        }
        let accounts = node.accountPartitions
        let (local, remote) = (
            accounts.filter(inside.contains), accounts.filter { !inside.contains($0) }
        )
        let queues = topology.lockQueues(node.map)
        // For an unreachable region, the counts cover what waits on this side of the cut.
        let isReachable = available.isSuperset(of: own)
        if !isReachable || own.isEmpty || available.isSuperset(of: remote + queues) {
            region.queuedToDeviceIn = try toDeviceCount(
                from: remote.filter(available.contains),
                to: local
            )
            let users = try lockedUsers(in: queues.filter(available.contains))
            region.pendingLocks = .integer(
                Int64(users.count { inside.contains(node.partition(of: $0)) })
            )
        }
        guard isReachable else { return }
        region.queuedToDeviceOut = try toDeviceCount(from: local, to: remote)
        region.localBlocks = .integer(
            Int64(try lockedUsers(in: queues.filter(inside.contains)).count)
        )
        let entries = try own.reduce(0) {
            try $0
                + view.reader($1).undeliveredCount(
                    ofKind: AuditEntryAdded.kind,
                    to: view.reader(.audit)
                )
        }
        region.queuedAuditEntries = .integer(Int64(entries))
    }

    /// Returns the last known manifest of each target that can restore this timeline, or nil if
    /// there is no target.
    private func confirmedBackups() throws -> [BackupManifest]? {
        let (plans, lineage) = try (server.backupPlans(), server.source.lineage())
        guard !plans.isEmpty else { return nil }
        return plans.compactMap { server.lastConfirmed($0.plan).newest }.filter {
            $0.lineage == lineage && $0.state.clock > .zero && !$0.needsBase
        }
    }

    private func addBackup(
        of own: [PartitionID],
        from backups: [BackupManifest]?,
        to region: inout RegionStatus
    ) {
        guard let backups else {
            (region.backedUpUntil, region.entriesNotBackedUp) = ("no backup", .none)
            return
        }
        func end(of backup: BackupManifest) -> HybridTimestamp {
            let isStalled = backup.stall?.partitions.contains(where: own.contains) == true
            return isStalled ? backup.state.clock : backup.latestClock
        }
        let isReachable = available.isSuperset(of: own)
        // The leader of the control partition writes the backup, and continues beyond a cut.
        guard isReachable || available.contains(.control),
            let best = backups.max(by: { end(of: $0) < end(of: $1) })
        else { return }
        region.backedUpUntil = .integer(Int64(end(of: best).milliseconds))
        guard isReachable else { return }
        let missing = own.map { Int64(node.applied($0).raw) - Int64(best.ends[$0]?.raw ?? 0) }
        region.entriesNotBackedUp = .integer(missing.filter { $0 > 0 }.reduce(0, +))
    }
}
