package import Primitives
package import Projections

/// The end of a restarted partition's surviving log. Other partitions may refer to later entries.
package struct LostTail: Hashable, Sendable {
    /// The number of the latest recovery that restarted the partition.
    package var recovery: UInt64
    /// The last index that the lost log certainly shares with the surviving log.
    package var cut: LogIndex
    /// The index of the restart entry.
    package var restart: LogIndex
    /// The time of the last surviving entry.
    package var time: WallTime

    package init(recovery: UInt64, cut: LogIndex, restart: LogIndex, time: WallTime) {
        (self.recovery, self.cut, self.restart, self.time) = (recovery, cut, restart, time)
    }
}

/// The progress of one partition in the reconciliation that follows the recovery of a region.
package struct ReconciliationRow: Row {
    /// The number of the last recovery whose repairs are complete.
    package var completed: UInt64
    /// Set while the partition is *closed*: it has been restarted, and accepts only repairs.
    package var lostTail: LostTail?

    package init(completed: UInt64 = 0, lostTail: LostTail? = nil) {
        (self.completed, self.lostTail) = (completed, lostTail)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(completed)
        writer.bool(lostTail != nil)
        guard let lostTail else { return }
        writer.varint(lostTail.recovery)
        writer.varint(lostTail.cut.raw)
        writer.varint(lostTail.restart.raw)
        writer.varint(lostTail.time)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        completed = try reader.varint()
        guard try reader.bool() else { return }
        lostTail = LostTail(
            recovery: try reader.varint(),
            cut: LogIndex(try reader.varint()),
            restart: LogIndex(try reader.varint()),
            time: try reader.wallTime()
        )
    }
}

/// A fact that ends the repairs of a recovery in one partition, and opens the partition.
package struct PartitionReconciled: FactPayload {
    package static var kind: UInt8 { 219 }
    /// The restored cluster completes the reconciliation again.
    package var restoreRule: RestoreRule { .undo }
    package var recovery: UInt64

    package init(recovery: UInt64) { self.recovery = recovery }
    package func encode(into writer: inout ByteWriter) { writer.varint(recovery) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        recovery = try reader.varint()
    }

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
