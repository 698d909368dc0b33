package import Primitives
package import Projections

/// A row that describes one restart of a partition's Raft group after the loss of a region.
package struct PartitionRestart: Row {
    /// The number of the recovery.
    package var number: UInt64
    /// The last index that certainly means the same entry as it did in the lost region.
    package var cut: LogIndex
    /// The index and the time of the entry that restarted the group.
    package var index: LogIndex
    package var time: WallTime
    /// The bound below which lost entries may have allocated key IDs.
    package var keyIDsBelow: UInt64
    /// The partition's outbox floor before the restart.
    package internal(set) var previousOutboxFloor: UInt64 = 0

    package init(
        number: UInt64,
        cut: LogIndex,
        index: LogIndex,
        time: WallTime,
        keyIDsBelow: UInt64 = 0
    ) {
        self.number = number
        self.cut = cut
        self.index = index
        self.time = time
        self.keyIDsBelow = keyIDsBelow
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(number)
        writer.varint(cut.raw)
        writer.varint(index.raw)
        writer.varint(time)
        writer.varint(keyIDsBelow)
        writer.varint(previousOutboxFloor)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        number = try reader.varint()
        cut = LogIndex(try reader.varint())
        index = LogIndex(try reader.varint())
        time = try reader.wallTime()
        keyIDsBelow = try reader.varint()
        previousOutboxFloor = try reader.varint()
    }
}

extension Projector {
    /// Stores a restart. Call this before the outbox floor is raised.
    package mutating func recordRestart(_ restart: PartitionRestart) throws {
        var row = restart
        row.previousOutboxFloor = try loadOutboxFloor()
        put(keys.restart(row.number), row)
        try close(for: restart)
    }
}

extension StateKeys {
    func restart(_ number: UInt64) -> RowKey<PartitionRestart> { RowKey(key(.restart).u64(number)) }
    var restarts: RowPrefix<PartitionRestart> { RowPrefix(key(.restart)) }
}

extension StateReader {
    /// Returns all restarts of this partition, oldest first.
    package func restarts() throws -> [PartitionRestart] {
        var found: [PartitionRestart] = []
        try rows(keys.restarts) { _, row in
            found.append(row)
            return true
        }
        return found
    }
}
