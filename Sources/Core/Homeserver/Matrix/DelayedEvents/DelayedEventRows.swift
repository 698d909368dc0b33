package import MatrixModel
package import Projections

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
