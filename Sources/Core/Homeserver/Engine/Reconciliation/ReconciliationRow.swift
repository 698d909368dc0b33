import Primitives
package import Projections

extension PartitionReconciled {
    /// The restored cluster completes the reconciliation again.
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        // A later recovery may have restarted the partition again.
        let tail = try rows[rows.keys.reconciliation]?.lostTail
        let later = tail.flatMap { $0.recovery > recovery ? $0 : nil }
        rows.put(rows.keys.reconciliation, ReconciliationRow(completed: recovery, lostTail: later))
    }
}

extension StateKeys {
    fileprivate var reconciliation: RowKey<ReconciliationRow> { RowKey(key(.reconciliation)) }
}

extension StateReader {
    /// Returns the partition's progress in the reconciliation.
    package func reconciliation() throws -> ReconciliationRow {
        try self[keys.reconciliation] ?? ReconciliationRow()
    }
}

extension Projector {
    /// Closes a data partition. Call it before the restart entry counts as applied.
    mutating func close(for restart: PartitionRestart) throws {
        guard ![.control, .keys, .audit].contains(partition) else { return }
        var row = try self[keys.reconciliation] ?? ReconciliationRow()
        row.lostTail = LostTail(
            recovery: restart.number,
            cut: min(restart.cut, row.lostTail?.cut ?? restart.cut),
            restart: row.lostTail?.restart ?? restart.index,
            time: row.lostTail?.time ?? applied?.clock.wallTime ?? .zero
        )
        put(keys.reconciliation, row)
        // Cached sessions must end, and waiting syncs must check their tokens.
        notify(.partitionReplaced(partition))
    }
}

extension Decider {
    /// Returns whether a command must wait, because the partition is closed.
    ///
    /// A new event could otherwise take a position to which a row still refers, or replace the only
    /// evidence of a lost ban.
    package mutating func isClosed(to action: Command.Action) throws -> Bool {
        // Only a restart closes a partition, and a restart begins a new term.
        if !isOpen { isOpen = try rows.reconciliation().lostTail == nil }
        if isOpen { return false }
        switch action {
        case .reconcile, .acknowledgeOutbox: return false
        case .deliverMessage(let delivery):
            let message = delivery.message.payload as? any PartitionMessage
            return message?.recoveryRule != .requestedAgain
        default: return true
        }
    }
}
