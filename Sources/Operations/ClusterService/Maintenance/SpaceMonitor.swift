import ClusterReports
import Homeserver
package import Logging
import MultiRaft
package import NodeStorage
import Observability
import Partitions
package import Platform
import Primitives
import Projections

/// A monitor that applies the free disk space of all nodes to this node's replicas: leaders reject
/// writes, and followers pause replication. It runs from before the replicas start, because a node
/// that starts with a full disk must not catch up.
///
/// `@unchecked Sendable`: after `start`, the variables are accessed only on the job's queue.
package final class SpaceMonitor: @unchecked Sendable {
    /// After a start, it takes a moment to learn which peers are up and have space.
    private let earliestResumption = MonotonicTime.now.adding(milliseconds: 5_000)
    private let view: ClusterView
    private let disk: DiskReserve
    private let health: Health
    private let logger: Logger
    /// The values that the scheduler last received.
    private var writableSpace = StorageSpace.enough
    private var paused: Set<PartitionID> = []
    /// The partitions that are paused, or have not caught up since. They keep the node unready.
    private var incomplete: Set<PartitionID> = []
    private var node: RocksNode { view.node }

    package init(_ view: ClusterView, _ disk: DiskReserve, _ health: Health, _ logger: Logger) {
        self.view = view
        self.disk = disk
        self.health = health
        self.logger = logger
    }

    /// Applies the level of this node's own disk, and returns the job that follows all disks.
    package func start() -> Job {
        log(disk.level)
        setWritableSpace(disk.level)
        if disk.level == .critical, !view.links.reachable.isEmpty { pause(Set(node.map.groups)) }
        return Job("disk-space", every: .seconds(1), stopTimeout: nil) { [self] in check($0) }
    }

    private func check(_ run: JobRun) {
        let (changed, level) = disk.refresh()
        if changed { log(level) }
        noteCatchUp()
        guard !node.isSingleNode, let cluster = node.cluster() else {
            // A starting node does not know its cluster yet.
            if level != .critical || view.links.reachable.isEmpty { pause([]) }
            return setWritableSpace(level)
        }
        var levels = view.reports.latest.mapValues(\.diskLevel)
        levels[cluster.own] = level
        setWritableSpace(cluster.writableSpace(levels))
        guard level == .critical else { return pause([]) }
        let lagging = disk.isExhausted ? node.map.groups.filter(node.isBehind) : []
        let wanted = cluster.partitionsToPause(levels, lagging: Set(lagging))
        pause(.now < earliestResumption ? wanted.union(paused) : wanted)
        // A replica that catches up can use the remaining space within a second.
        if paused.count < node.map.groups.count { run.runAgain(after: .milliseconds(25)) }
    }

    private func noteCatchUp() {
        guard !incomplete.isEmpty else { return }
        // A faulty replica has its own effect on readiness.
        let behind = incomplete.filter(node.isBehind).subtracting(node.faults.map(\.partition))
        incomplete = paused.union(behind)
        if incomplete.isEmpty { health.remove(.outOfSpace) }
    }

    private func pause(_ partitions: Set<PartitionID>) {
        guard partitions != paused else { return }
        if partitions.isEmpty {
            logger.log(.notice, "replication resumed")
        } else if paused.isEmpty {
            health.add(.outOfSpace, hint: "The node catches up when its disk has free space.")
            logger.log(
                .error,
                "disk space critical; pausing replication to this node",
                [.code: LogValue(.diskCritical)]
            )
        }
        paused = partitions
        incomplete.formUnion(partitions)
        node.pauseReplication(of: partitions)
    }

    private func setWritableSpace(_ space: StorageSpace) {
        guard space != writableSpace else { return }
        writableSpace = space
        node.updateStorageSpace(space)
        if space == .enough {
            logger.log(.notice, "disk space recovered; accepting writes")
        } else if space != disk.level {
            logger.log(
                .error,
                "too few voters have disk space; rejecting writes",
                [.code: LogValue(space == .low ? ErrorCode.diskLow : .diskCritical)]
            )
        }
    }

    private func log(_ level: StorageSpace) {
        switch level {
        case .enough: break
        case .low:
            logger.log(
                .error,
                "disk space low; rejecting writes to partitions led by this node",
                [.code: LogValue(.diskLow)]
            )
        case .critical:
            logger.log(
                .error,
                "disk space critical; also rejecting redactions and logouts",
                [.code: LogValue(.diskCritical)]
            )
        }
    }
}
