package import MatrixModel
package import Primitives
package import Projections

/// A fact that records the outbox sequence number of a `DeviceListChanged` from another region.
///
/// A node that cannot reach the user's partition compares this number with its own replica, to
/// detect that clients may already know of keys that the replica lacks.
package struct DeviceListReceived: FactPayload {
    package static var kind: UInt8 { 215 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var sequence: UInt64

    package init(userID: UserID, sequence: UInt64) {
        self.userID = userID
        self.sequence = sequence
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(sequence)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        sequence = try reader.varint()
    }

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
