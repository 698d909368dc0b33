package import Primitives
package import Projections

/// The number of bits reserved for each log entry. One entry queues far fewer messages, and creates
/// far fewer keys, than 2 to this power.
private let numbersPerEntryBits: UInt64 = 20

/// Returns an upper bound on the outbox sequence numbers and key IDs that entries before `index`
/// can have assigned.
package func numbersFloor(at index: LogIndex) -> UInt64 { index.raw << numbersPerEntryBits }

extension StateKeys {
    /// The key of a queued message for another partition.
    package func outboxRow(_ target: PartitionID, _ sequence: UInt64) -> RowKey<BareRow> {
        RowKey(key(.outboxRow).u16(target.raw).u64(sequence))
    }
    package var outbox: RowPrefix<BareRow> { RowPrefix(key(.outboxRow)) }
    /// The key of the last sequence number assigned for `target`.
    package func outboxNext(_ target: PartitionID) -> RowKey<Counter> {
        RowKey(key(.outboxNext).u16(target.raw))
    }
    package var outboxNumbers: RowPrefix<Counter> { RowPrefix(key(.outboxNext)) }
    /// The key of the highest sequence number that lost log entries may have assigned.
    package var outboxFloor: RowKey<Counter> { RowKey(key(.outboxFloor)) }
    /// The key of the last sequence number applied from `source`.
    package func inboxSequence(_ source: PartitionID) -> RowKey<Counter> {
        RowKey(key(.inboxSequence).u16(source.raw))
    }
}

extension Projector {
    /// Returns a queued message, even if its row is not written to the store yet.
    package func outboxMessage(for target: PartitionID, sequence: UInt64) throws -> [UInt8]? {
        try self[keys.outboxRow(target, sequence)]?.bytes
    }

    /// Continues outbox sequence numbers and key IDs above the given values.
    ///
    /// Entries that are missing from this log may have assigned numbers up to these values, and no
    /// number may be assigned twice.
    package mutating func resumeNumbering(aboveOutbox outbox: UInt64, keys allocated: UInt64) throws
    {
        guard outbox > 0 || allocated > 0 else { return }
        raiseOutboxFloor(to: outbox)
        if partition == .keys {
            // The counter is set even if no row exists, because the entry that wrote the row may be
            // the one that was lost.
            let known = try self[keys.keyAllocation]?.value ?? 0
            put(keys.keyAllocation, Counter(max(known, allocated + 1)))
        } else {
            // Any ID in the current blocks may be in use, so the partition must request a new
            // block.
            put(keys.keyBlock, KeyBlockRow())
        }
    }

    /// Ensures that the messages of later entries have sequence numbers above `floor`.
    mutating func raiseOutboxFloor(to floor: UInt64) {
        put(keys.outboxFloor, Counter(floor))
        outboxFloor = floor
    }

    mutating func loadOutboxFloor() throws -> UInt64 {
        if let outboxFloor { return outboxFloor }
        let found = try self[keys.outboxFloor]?.value ?? 0
        outboxFloor = found
        return found
    }
}

extension StateReader {
    /// Visits the queued messages in order of target and sequence number, until `body` returns
    /// false.
    package func outbox(
        _ body: (_ target: PartitionID, _ sequence: UInt64, _ message: [UInt8]) -> Bool
    ) throws {
        try rows(keys.outbox) { key, row in
            guard let target = key.u16(), let sequence = key.u64() else { return true }
            return body(PartitionID(target), sequence, row.bytes)
        }
    }

    /// Returns the last sequence number assigned for each target.
    package func outboxNumbers() throws -> [(target: PartitionID, last: UInt64)] {
        var found: [(target: PartitionID, last: UInt64)] = []
        try rows(keys.outboxNumbers) { key, last in
            if let target = key.u16() { found.append((PartitionID(target), last.value)) }
            return true
        }
        return found
    }
}

extension StateReader {
    /// Counts this partition's messages of one kind that `target` has not received, up to `limit`.
    package func undeliveredCount(
        ofKind kind: UInt8,
        to target: StateReader,
        limit: Int = .max
    ) throws -> Int {
        let received = try target.counter(target.keys.inboxSequence(partition))
        var count = 0
        try scan(
            keys.outbox,
            from: keys.outboxRow(target.partition, received + 1),
            to: keys.outboxRow(target.partition, .max)
        ) { _, message in
            if message.first == kind { count += 1 }
            return count < limit
        }
        return count
    }
}
