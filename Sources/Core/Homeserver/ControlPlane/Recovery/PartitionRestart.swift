package import Projections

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
