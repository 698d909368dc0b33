import Homeserver
import Primitives
import Projections
import Raft

/// A checker of the outbox messages between partitions, based on the log entries that reach the
/// disks.
///
/// A message that its source discards before the target has committed it might never be delivered.
struct OutboxHistory {
    private struct Route: Hashable {
        var source: PartitionID
        var target: PartitionID
    }

    private struct Receipt {
        var sequence: UInt64
        var index: LogIndex
        var seal: EntryFingerprint
    }

    /// A statement in a source's log that the target has applied all messages up to a sequence
    /// number.
    struct Settlement {
        var source: PartitionID
        var target: PartitionID
        var upTo: UInt64
    }

    /// The receipts in the order in which they first reached a disk. Many are never committed.
    private var receipts: [Route: [Receipt]] = [:]
    private var unchecked: [Settlement] = []

    mutating func note(_ received: OutboxReceived, in record: LogEntryObserver.EntryLocation) {
        let route = Route(source: PartitionID(received.source), target: record.partition)
        let receipt = Receipt(sequence: received.sequence, index: record.index, seal: record.seal)
        receipts[route, default: []].append(receipt)
    }

    mutating func note(
        _ acknowledged: OutboxAcknowledged,
        in record: LogEntryObserver.EntryLocation
    ) {
        let target = PartitionID(acknowledged.target)
        unchecked.append(
            Settlement(source: record.partition, target: target, upTo: acknowledged.upTo)
        )
    }

    /// Returns the settlements recorded since the previous call.
    mutating func takeSettlements() -> [Settlement] {
        defer { unchecked = [] }
        return unchecked
    }

    func check(_ settled: Settlement, against target: ReplicaHistory) throws(Violation) {
        let route = Route(source: settled.source, target: settled.target)
        let isCommitted = receipts[route]?.reversed().contains { receipt in
            guard receipt.sequence >= settled.upTo else { return false }
            return target.abandoned.contains(receipt.seal)
                || receipt.index <= target.lastCommitted
                    && target.committed[Int(receipt.index.raw) - 1] == receipt.seal
        }
        guard isCommitted != true else { return }
        throw Violation(
            "an outbox retains each message until its target commits it",
            "\(settled.source) deleted its messages to \(settled.target) up to "
                + "\(settled.upTo), but the target has not committed them"
        )
    }
}

extension Simulation {
    /// Checks the new settlements after a disk has been synced.
    func checkOutboxes() throws(Violation) {
        for settled in observer.outboxes.takeSettlements() {
            // The entries that a fenced region commits are not observed.
            if recovery.restarted.isSuperset(of: [settled.source, settled.target]) { continue }
            try observer.outboxes.check(settled, against: histories[slots[settled.target]])
        }
    }
}
