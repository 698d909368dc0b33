package import Primitives
import Projections

/// A fact that starts the compaction of the key partition's log.
///
/// From this entry onward the log contains the complete state again, wrapped under `epoch`. Earlier
/// entries can be deleted once all `KeysRewrapped` facts, including the last, are in the log.
package struct KeyLogBegun: FactPayload {
    package static var kind: UInt8 { 72 }
    package var restoreRule: RestoreRule { .keepKeys }
    /// The wrap epoch under which live keys are wrapped from this entry onward.
    package var epoch: UInt32
    /// The highest wrap epoch under which any destroyed key was ever wrapped.
    package var destroyedUnder: UInt32
    /// The first unallocated key ID.
    package var nextKeyID: UInt64
    /// The last sequence number assigned for each target of this partition's outbox.
    package var numbers: [LastNumber]
    /// The messages in the outbox, in order of target and sequence number.
    package var queued: [QueuedOutboxMessage]
    /// The encoded Raft group of this partition, copied from the entry with which the log
    /// previously began.
    package var group: [UInt8]
    /// The wrap keys that removed nodes may still hold.
    package var retired: WrapKeysRetired

    /// The last outbox sequence number that was assigned for one target.
    package struct LastNumber: Sendable, Hashable {
        package var target: UInt16
        package var last: UInt64
        package init(target: UInt16, last: UInt64) {
            self.target = target
            self.last = last
        }
    }

    /// An unacknowledged message in the outbox.
    package struct QueuedOutboxMessage: Sendable, Hashable {
        package var target: UInt16
        package var sequence: UInt64
        /// One encoded fact.
        package var message: [UInt8]
        package init(target: UInt16, sequence: UInt64, message: [UInt8]) {
            self.target = target
            self.sequence = sequence
            self.message = message
        }
    }

    /// An upper bound on the number of messages that 4,095 partitions can leave unacknowledged.
    private static var queuedMax: Int { 4_096 * 128 }

    package init(
        epoch: UInt32,
        destroyedUnder: UInt32,
        nextKeyID: UInt64,
        numbers: [LastNumber],
        queued: [QueuedOutboxMessage],
        group: [UInt8],
        retired: WrapKeysRetired = WrapKeysRetired()
    ) {
        self.epoch = epoch
        self.destroyedUnder = destroyedUnder
        self.nextKeyID = nextKeyID
        self.numbers = numbers
        self.queued = queued
        self.group = group
        self.retired = retired
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(epoch)
        writer.u32(destroyedUnder)
        writer.varint(nextKeyID)
        writer.varint(numbers.count)
        for each in numbers {
            writer.u16(each.target)
            writer.varint(each.last)
        }
        writer.varint(queued.count)
        for each in queued {
            writer.u16(each.target)
            writer.varint(each.sequence)
            writer.blob(each.message)
        }
        writer.blob(group)
        retired.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        epoch = try reader.u32()
        destroyedUnder = try reader.u32()
        nextKeyID = try reader.varint()
        numbers = []
        for _ in 0..<(try reader.count(limit: EntryBody.factsMax)) {
            numbers.append(LastNumber(target: try reader.u16(), last: try reader.varint()))
        }
        queued = []
        for _ in 0..<(try reader.count(limit: Self.queuedMax)) {
            queued.append(
                QueuedOutboxMessage(
                    target: try reader.u16(),
                    sequence: try reader.varint(),
                    message: Array(try reader.blob())
                )
            )
        }
        group = Array(try reader.blob())
        retired = try WrapKeysRetired(from: &reader)
    }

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
