package import MatrixModel
package import Projections

extension DeviceListReceived {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.put(rows.keys.deviceListSequence(userID), Counter(sequence))
    }
}

extension StateKeys {
    func deviceListSequence(_ user: UserID) -> RowKey<Counter> {
        RowKey(key(.deviceListSequence).last(user))
    }
}

extension StateReader {
    /// Returns those `users` of this partition for whom the partition of `rooms` has announced a
    /// key change that this replica has not applied.
    package func usersWithNewerKeys(among users: [UserID], in rooms: StateReader) throws -> [UserID]
    {
        let known = try max(counter(keys.outboxNext(rooms.partition)), counter(keys.outboxFloor))
        guard try rooms.counter(rooms.keys.inboxSequence(partition)) > known else { return [] }
        return try users.filter { try rooms.counter(rooms.keys.deviceListSequence($0)) > known }
    }
}
