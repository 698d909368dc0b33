package import Primitives
import Projections

/// From this record on the key partition's log holds everything again, under `epoch`: what lies
/// before it may go once every `KeysRestated` up to the last is there.
package struct KeyLogBegun: FactPayload {
    package static var kind: UInt8 { 72 }
    package static var retention: Retention { .kept }
    /// The wrap epoch that live keys are wrapped under from here on.
    package var epoch: UInt32
    /// The highest wrap epoch that a destroyed key was ever under.
    package var destroyedUnder: UInt32
    /// The first key ID that was not given out.
    package var nextKeyID: UInt64
    /// The last number given out to each target of this partition's outbox.
    package var numbers: [LastNumber]
    /// Messages in the outbox, in order of target and number.
    package var waiting: [Waiting]
    /// Who holds copies of this partition: what the record that the log began with before said.
    package var group: [UInt8]

    package struct LastNumber: Sendable, Hashable {
        package var target: UInt16
        package var last: UInt64
        package init(target: UInt16, last: UInt64) {
            self.target = target
            self.last = last
        }
    }

    package struct Waiting: Sendable, Hashable {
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

    /// As many as 4,095 partitions can leave unacknowledged.
    private static var waitingMax: Int { 4_096 * 128 }

    package init(
        epoch: UInt32,
        destroyedUnder: UInt32,
        nextKeyID: UInt64,
        numbers: [LastNumber],
        waiting: [Waiting],
        group: [UInt8]
    ) {
        self.epoch = epoch
        self.destroyedUnder = destroyedUnder
        self.nextKeyID = nextKeyID
        self.numbers = numbers
        self.waiting = waiting
        self.group = group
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
        writer.varint(waiting.count)
        for each in waiting {
            writer.u16(each.target)
            writer.varint(each.sequence)
            writer.blob(each.message)
        }
        writer.blob(group)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        epoch = try reader.u32()
        destroyedUnder = try reader.u32()
        nextKeyID = try reader.varint()
        numbers = []
        for _ in 0..<(try reader.count(limit: EntryBody.factsMax)) {
            numbers.append(LastNumber(target: try reader.u16(), last: try reader.varint()))
        }
        waiting = []
        for _ in 0..<(try reader.count(limit: Self.waitingMax)) {
            waiting.append(
                Waiting(
                    target: try reader.u16(),
                    sequence: try reader.varint(),
                    message: Array(try reader.blob())
                )
            )
        }
        group = Array(try reader.blob())
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        var erasure = try rows.erasure()
        erasure.destroyedUnder = max(erasure.destroyedUnder, destroyedUnder)
        erasure.epoch = epoch
        erasure.begunAt = place.index
        erasure.end = nextKeyID
        erasure.through = 0
        erasure.isComplete = false
        rows.put(rows.keys.keyErasure, erasure)
        rows.put(rows.keys.keyAllocation, Counter(nextKeyID))
        // A loss accepted in what goes before this raised it; no record that stays says so.
        rows.raiseOutboxFloor(to: numbersFloor(at: place.index))
        rows.put(GroupRow(since: place.index, group: group))
        for each in numbers {
            rows.put(rows.keys.outboxNext(PartitionID(each.target)), Counter(each.last))
        }
        for each in waiting {
            let target = PartitionID(each.target)
            let key = rows.keys.outboxRow(target, each.sequence)
            // Where it is known, the fold that queued it has said so.
            guard try rows[key] == nil else { continue }
            rows.putUnread(key, BareRow(each.message))
            rows.note(.outbox(target: target, sequence: each.sequence, message: each.message))
        }
    }
}
