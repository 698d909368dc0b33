import Keyspace
package import Primitives
package import Projections

/// One record queues far fewer messages and makes far fewer keys than 2 to the power of this.
private let numbersPerRecordBits: UInt64 = 20

/// No record before `index` gives out a number or a key ID above this.
package func numbersFloor(at index: LogIndex) -> UInt64 { index.raw << numbersPerRecordBits }

extension StateKeys {
    /// A message for another partition.
    package func outboxRow(_ target: PartitionID, _ sequence: UInt64) -> RowKey<BareRow> {
        RowKey(key(.outboxRow).u16(target.raw).u64(sequence))
    }
    package var outbox: RowPrefix<BareRow> { RowPrefix(key(.outboxRow)) }
    /// The last number given out to a target.
    package func outboxNext(_ target: PartitionID) -> RowKey<Counter> {
        RowKey(key(.outboxNext).u16(target.raw))
    }
    package var outboxNumbers: RowPrefix<Counter> { RowPrefix(key(.outboxNext)) }
    /// Numbers up to this may have been given out by records that were lost.
    package var outboxFloor: RowKey<Counter> { RowKey(key(.outboxFloor)) }
    /// The last number folded of a source.
    package func inboxSequence(_ source: PartitionID) -> RowKey<Counter> {
        RowKey(key(.inboxSequence).u16(source.raw))
    }
}

extension RowFolder {
    /// Records that this log does not hold, or holds no more, may have given out numbers up to these.
    /// None must be given out again.
    package mutating func goOn(aboveOutbox outbox: UInt64, keys allocated: UInt64) throws {
        guard outbox > 0 || allocated > 0 else { return }
        raiseOutboxFloor(to: outbox)
        if partition == .keys {
            // Even where nothing says how far it was: the record that did may be the lost one.
            let known = try self[keys.keyAllocation]?.value ?? 0
            put(keys.keyAllocation, Counter(max(known, allocated + 1)))
        } else {
            // Any of these may be in use: the partition asks for others.
            put(keys.keyBlock, KeyBlockRow())
        }
    }

    /// Messages of later records are numbered above `floor`.
    mutating func raiseOutboxFloor(to floor: UInt64) {
        put(keys.outboxFloor, Counter(floor))
        outboxFloor = floor
    }

    mutating func floorOfOutbox() throws -> UInt64 {
        if let outboxFloor { return outboxFloor }
        let found = try self[keys.outboxFloor]?.value ?? 0
        outboxFloor = found
        return found
    }
}

extension StateReader {
    /// Messages waiting for other partitions, by target and number.
    package func outbox(
        _ body: (_ target: PartitionID, _ sequence: UInt64, _ message: [UInt8]) -> Bool
    ) throws {
        try rows(keys.outbox) { key, row in
            guard let target = key.u16(), let sequence = key.u64() else { return true }
            return body(PartitionID(target), sequence, row.bytes)
        }
    }

    /// The last number given out to each target.
    package func outboxNumbers() throws -> [(target: PartitionID, last: UInt64)] {
        var found: [(target: PartitionID, last: UInt64)] = []
        try rows(keys.outboxNumbers) { key, last in
            if let target = key.u16() { found.append((PartitionID(target), last.value)) }
            return true
        }
        return found
    }
}
