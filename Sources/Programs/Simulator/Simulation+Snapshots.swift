import Homeserver
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import RaftSnapshots

/// The checks of Raft snapshots and log truncation.
extension Simulation {
    /// Extends the reference log of a partition to all committed entries.
    func extendReference(_ slot: Int) throws {
        while references[slot].lastIndex < histories[slot].lastCommitted {
            let seal = histories[slot].committed[references[slot].entries.count]
            let entry = try ApplyInput(observer.entry(seal))
            try references[slot].append(entry)
            try retention.observe(entry)
            try observeRecovery(in: entry, of: slots.partitions[slot])
            try delayed.observe(entry, at: now)
            try delivery.observe(entry)
            try observeAccounts(in: entry, of: slots.partitions[slot])
            try media.observe(entry, in: slots.partitions[slot])
            if options.managesGroups { try groups.checker.observe(entry) }
            try observer.levels.observe(committed: entry, nodes)
            observeRemovals(in: entry)
            if finalizedAt == nil, featureLevel > .latest {
                note("the upgrade was finalized")
                finalizedAt = now
                count(.finalization)
            }
        }
    }

    /// Checks that a node could start from what is durable on its disk.
    func checkSnapshots(on node: SimulatedNode) throws {
        guard !isAbandoned(node) else { return }
        if options.upgrades != nil {
            let hasLostData = lastNodeWithLoss.map { nodes[$0].id } == node.id
            try observer.levels.checkLogs(of: node, hasLostData: hasLostData)
        }
        for slot in slots.withSnapshots {
            let (base, last) = (node.disk.durable[slot].base, node.disk.durable[slot].last)
            let index = node.disk.durable[slot].snapshots.index
            guard base <= index.raw, index <= last else {
                throw Violation(
                    "every replica has a complete Raft snapshot and the log after it",
                    "the log of \(slots.partitions[slot]) on node \(node.id) has the entries after "
                        + "\(base) up to \(last), but its Raft snapshot is at \(index)"
                )
            }
            guard node.disk.durable[slot].snapshots.needsCheck else { continue }
            node.disk.durable[slot].snapshots.needsCheck = false
            try references[slot].check(node.disk.durable[slot].snapshots, on: node.id)
        }
    }

    /// Records that a replica has skipped entries by installing a Raft snapshot, and checks that
    /// the node forgets the sessions that those entries ended.
    func observeInstallation(of partition: PartitionID, at number: Int) {
        let node = nodes[number]
        note("node \(node.id) installed a Raft snapshot of \(partition)")
        report.installations += 1
        if node.disk.durable[slots[partition]].snapshots.current?.layout != node.release.layout {
            count(.convertedSnapshot)
        }
        guard let gateway = node.process?.readPath?.gateway else { return }
        let check = gateway.checkOfEndedSessions(devices.revoked.filter { $0.home == partition })
        events.add(
            .job(check, node: number, epoch: node.processEpoch),
            at: now + Span.milliseconds(100)
        )
    }

    /// A description of a replica that has not yet truncated and compacted its log at the last Raft
    /// snapshot, or that stores other chunks. It is nil if there is no such replica.
    var snapshotProblem: String? {
        for node in present.map({ nodes[$0] }) {
            for slot in slots.withSnapshots {
                let (log, due) = (node.disk.durable[slot], references[slot].lastSnapshotDue)
                guard log.base != due.raw || log.snapshots.hasOtherChunks else {
                    let partition = slots.partitions[slot]
                    let progress = RaftSnapshotStore(node.disk.log).truncation(of: partition)
                    if progress.compactedIndex == due { continue }
                    return "node \(node.id) has truncated the log of \(partition) at \(due), but "
                        + "has compacted it only up to \(progress.compactedIndex)"
                }
                return "the last Raft snapshot of \(slots.partitions[slot]) was due at \(due), but "
                    + "node \(node.id) has one at \(log.snapshots.index), a log after \(log.base)"
                    + (log.snapshots.hasOtherChunks ? " and other chunks" : "")
            }
        }
        return nil
    }

    /// Checks that every node can read its current Raft snapshots and its logs at the end of a run.
    func checkStoredLogs() throws {
        for node in present.map({ nodes[$0] }) {
            for partition in map.shipped {
                let snapshots = RaftSnapshotStore(node.disk.log)
                if let snapshot = try snapshots.current(partition) {
                    for number in snapshot.chunks.indices {
                        _ = try snapshots.chunk(number, of: snapshot)
                    }
                }
                let log = try MessageLog.recover(partition, from: node.disk.log, watermark: nil).log
                _ = try log.entries(log.firstIndex..<log.lastIndex.next, maxBytes: .max)
            }
        }
    }
}
