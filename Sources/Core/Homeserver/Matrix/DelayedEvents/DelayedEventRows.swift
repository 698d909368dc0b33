package import MatrixModel
package import Primitives
package import Projections

/// A pending delayed event, stored in the partition of its sender's account.
package struct DelayedEventRow: Row {
    package var roomID: RoomID
    package var timing: DelayTiming
    /// The `DelayedEvent`, encrypted with both the room key and the sender's user key.
    package var ciphertext: [UInt8]

    package init(roomID: RoomID, timing: DelayTiming, ciphertext: [UInt8]) {
        self.roomID = roomID
        self.timing = timing
        self.ciphertext = ciphertext
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.varint(timing.delayMilliseconds)
        writer.varint(timing.runningSince)
        writer.blob(ciphertext)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        timing = DelayTiming(
            delayMilliseconds: try reader.varint(),
            runningSince: try reader.wallTime()
        )
        ciphertext = Array(try reader.blob())
    }
}

extension StateKeys {
    /// The key of a pending delayed event.
    package func delayedEvent(_ id: DelayedEventID) -> RowKey<DelayedEventRow> {
        RowKey(key(.delayedEvent).text(id.userID).u64(id.number))
    }
}

extension StateReader {
    /// Returns a user's pending delayed events.
    package func delayedEvents(
        of user: UserID
    ) throws -> [(id: DelayedEventID, row: DelayedEventRow)] {
        var found: [(id: DelayedEventID, row: DelayedEventRow)] = []
        try rows(RowPrefix<DelayedEventRow>(keys.key(.delayedEvent).text(user))) { key, row in
            if let number = key.u64() {
                found.append((DelayedEventID(userID: user, number: number), row))
            }
            return true
        }
        return found
    }

    /// Visits the timing of every pending delayed event in this partition.
    package func delayTimings(_ body: (DelayedEventID, DelayTiming) -> Void) throws {
        try rows(RowPrefix<DelayedEventRow>(keys.key(.delayedEvent))) { key, row in
            if let user = key.text(as: UserID.self), let number = key.u64() {
                body(DelayedEventID(userID: user, number: number), row.timing)
            }
            return true
        }
    }
}
