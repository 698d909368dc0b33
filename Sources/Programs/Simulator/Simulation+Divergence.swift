import KeyValue
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft

/// A row that a fault has added to one replica.
///
/// No code reads the row and `RowDigests` ignores it, so the other checks remain exact. The check
/// of the current Raft snapshots does count the row.
struct ChangedRow {
    /// A number that no table has.
    static let table: UInt8 = 0xFB

    let partition: PartitionID
    let replica: ReplicaID
}

extension NodeDisk {
    /// Whether the replica with the changed row still has that row, or still awaits its successor.
    /// A lost state store or an installed Raft snapshot also removes the row.
    var isDiverged: Bool {
        guard let row = changedRow, durable[slots[row.partition]].replica == row.replica else {
            return false
        }
        return watermark?.entry(for: row.partition)?.hardState.replica != row.replica
            || (try? state.get(changedKey(in: row.partition), in: .state)) != nil
    }

    fileprivate func changedKey(in partition: PartitionID) throws -> [UInt8] {
        let generation = try RowGenerations(of: partition, in: state).generation(of: .current)
        return RowSpace(partition, generation ?? .first).prefix + [ChangedRow.table]
    }
}

/// The fault that makes a replica diverge. A run converges only after the repair.
extension Simulation {
    func changeRow(_ fault: Fault, at number: Int) throws {
        // The same bits select the leader that the fault seeks.
        let sought = Int(fault.choice >> 32) % histories.count
        let slot = slots.data.contains(sought) ? sought : slots.data[0]
        try changeRow(in: slot, at: number, isWrittenByEntry: fault.choice >> 44 & 1 == 0)
    }

    /// Makes an entry of the key partition write a wrong row on one node.
    ///
    /// This partition has no Raft snapshots, so a restart would hide the row for good. The fault
    /// therefore comes after all others.
    func changeKeyRow() throws {
        guard options.faults.kinds.contains(.changedRow) else { return }
        let number = diskRandom.one(of: present)
        guard canTolerateLoss(at: number) else { return }
        for slot in histories.indices {
            histories[slot].expectLoss(of: nodes[number].disk.durable[slot])
        }
        try changeRow(in: slots[.keys], at: number, isWrittenByEntry: true)
    }

    /// Causes an entry in the key partition while a wrong row there is not repaired.
    func writeToDivergedKeyPartition() {
        guard
            nodes.contains(where: { $0.disk.changedRow?.partition == .keys && $0.disk.isDiverged })
        else { return }
        submitRotation(at: diskRandom.one(of: present), isCompromised: false)
    }

    /// - Parameter isWrittenByEntry: Whether the next entry counts as the cause of the row. Otherwise
    ///   only a Raft snapshot reveals the row.
    private func changeRow(in slot: Int, at number: Int, isWrittenByEntry: Bool) throws {
        let (node, partition) = (nodes[number], slots.partitions[slot])
        guard histories[slot].members.voters.count > 1, let process = node.process,
            process.readPath != nil
        else { return }
        let key = try node.disk.changedKey(in: partition)
        if isWrittenByEntry {
            try process.stepped.writeWrongRow(key, [1], in: partition)
            wake(number)
        } else {
            var batch = WriteBatch()
            batch.put(key, [1], in: .state)
            try node.disk.state.write(batch, sync: false)
        }
        try node.disk.state.flush(wait: true)
        let replica = node.disk.durable[slot].replica
        node.disk.changedRow = ChangedRow(partition: partition, replica: replica)
        note("a row of \(partition) changed on node \(node.id)")
        lastNodeWithLoss = number
        report.faults += 1
    }

    /// Checks that a node discards a replica only because of a changed row.
    func observeDiscard(of partition: PartitionID, at number: Int) throws(Violation) {
        let node = nodes[number]
        guard node.disk.changedRow?.partition == partition, node.disk.isDiverged else {
            throw Violation(
                "only a replica that differs from the majority is discarded",
                "node \(node.id) discarded its intact replica of \(partition)"
            )
        }
        note("node \(node.id) discarded its diverged replica of \(partition)")
        report.divergences += 1
        markImpaired(.changedRow, of: number, for: Span.seconds(5))
    }
}
