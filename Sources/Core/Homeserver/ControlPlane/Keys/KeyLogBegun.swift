import Primitives
import Projections

extension KeyLogBegun {
    package var restoreRule: RestoreRule { .keepKeys }

    /// An upper bound on the number of messages that 4,095 partitions can leave unacknowledged.
    static var queuedMax: Int { 4_096 * 128 }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        var erasure = try rows.erasure()
        erasure.destroyedUnder = max(erasure.destroyedUnder, destroyedUnder)
        erasure.retired = retired
        erasure.epoch = epoch
        erasure.begunAt = position.index
        erasure.end = nextKeyID
        erasure.through = 0
        erasure.isComplete = false
        rows.put(rows.keys.keyErasure, erasure)
        rows.put(rows.keys.keyAllocation, Counter(nextKeyID))
        // An accepted loss in earlier entries may have raised the floor, and no remaining entry
        // records that.
        rows.raiseOutboxFloor(to: numbersFloor(at: position.index))
        rows.put(GroupRow(since: position.index, group: group))
        for each in numbers {
            rows.put(rows.keys.outboxNext(PartitionID(each.target)), Counter(each.last))
        }
        for each in queued {
            let target = PartitionID(each.target)
            let key = rows.keys.outboxRow(target, each.sequence)
            // If the row exists, the fact that queued the message has already emitted the change
            // notification.
            guard try rows[key] == nil else { continue }
            rows.put(key, BareRow(each.message))
            rows.notify(.outbox(target: target, sequence: each.sequence, message: each.message))
        }
    }
}
