import MultiRaft
import Partitions
import Primitives

/// A checker of the invariant that no leader commits an entry at or below a closed timestamp.
///
/// Only entries with facts are checked, because other entries inherit the timestamp of their
/// predecessor.
struct ClosedTimestampChecker {
    /// The highest closed timestamp so far, and the node that reported it.
    private var latest = (clock: HybridTimestamp.zero, node: NodeID(0))
    /// The last value checked. Nodes repeat most values many times.
    private var last = ClosedTimestamp.none

    /// Checks a node's claim that no entry after `closed.index` has a timestamp at or below
    /// `closed.clock`.
    mutating func observe(
        _ closed: ClosedTimestamp,
        of node: NodeID,
        _ history: ReplicaHistory
    ) throws(Violation) {
        guard closed.clock > .zero, closed != last else { return }
        last = closed
        var next = Int(closed.index.raw)
        // Timestamps increase along a log, so only the first entry that has one needs to be
        // checked.
        while next < history.committed.count {
            if let clock = history.committed[next].clock {
                guard clock <= closed.clock else { break }
                throw violation(history.partition, next + 1, clock, closed.clock, node)
            }
            next += 1
        }
        if closed.clock > latest.clock { latest = (closed.clock, node) }
    }

    /// Checks an entry that has just been applied for the first time on any node.
    func check(
        _ seal: EntryFingerprint,
        at index: LogIndex,
        of partition: PartitionID
    ) throws(Violation) {
        guard let clock = seal.clock, clock <= latest.clock else { return }
        throw violation(partition, Int(index.raw), clock, latest.clock, latest.node)
    }

    private func violation(
        _ partition: PartitionID,
        _ index: Int,
        _ clock: HybridTimestamp,
        _ closed: HybridTimestamp,
        _ node: NodeID
    ) -> Violation {
        Violation(
            "no entry is committed at or before a closed timestamp",
            "entry \(index) of \(partition) has timestamp "
                + "\(clock.milliseconds).\(clock.raw & 0xFFFF), but"
                + " node \(node) had closed \(closed.milliseconds).\(closed.raw & 0xFFFF)"
        )
    }
}

extension Simulation {
    /// Checks the closed timestamps that a node offers for a consistent cut of all partitions.
    func checkClosedTimestamps(at number: Int) throws(Violation) {
        let node = nodes[number]
        guard let process = node.process else { return }
        for (place, partition) in slots.partitions.enumerated() {
            let clock = process.node.closedTimestamp(partition)
            try histories[place].observe(
                ClosedTimestamp(clock, through: node.applied[place]),
                of: node.id
            )
        }
    }

    /// Checks the closed timestamps that a node sends to its peers.
    func check(_ heartbeat: CoalescedHeartbeat) throws(Violation) {
        for replica in heartbeat.replicas {
            try histories[slots[replica.partition]].observe(replica.closed, of: heartbeat.from)
        }
    }
}
