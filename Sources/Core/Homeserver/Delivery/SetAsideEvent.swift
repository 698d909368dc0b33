package import MatrixModel
package import Primitives
package import Projections

/// An entry of an integration's dead-letter queue: an event that the receiver kept refusing.
package struct SetAsideEvent: Row {
    package var location: DeliveryCursor.PendingEvent
    /// The cursor's timeline at that time. A later restore can reuse the event's position.
    package var timeline: UInt64
    package var failure: DeliveryCursor.Failure

    package init(
        _ location: DeliveryCursor.PendingEvent,
        timeline: UInt64,
        failure: DeliveryCursor.Failure
    ) {
        self.location = location
        self.timeline = timeline
        self.failure = failure
    }

    package func encode(into writer: inout ByteWriter) {
        location.encode(into: &writer)
        writer.varint(timeline)
        failure.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        location = try DeliveryCursor.PendingEvent(from: &reader)
        timeline = try reader.varint()
        failure = try DeliveryCursor.Failure(from: &reader)
    }
}

extension StateKeys {
    func setAsideEvents(_ user: UserID) -> RowPrefix<SetAsideEvent> {
        RowPrefix(key(.setAsideEvent).text(user))
    }

    func setAsideEvent(_ user: UserID, _ number: UInt64) -> RowKey<SetAsideEvent> {
        RowKey(key(.setAsideEvent).text(user).u64(number))
    }
}

extension StateReader {
    /// Returns the row for a number in `DeliveryCursor.setAside`.
    package func setAsideEvent(_ number: UInt64, of user: UserID) throws -> SetAsideEvent? {
        try self[keys.setAsideEvent(user, number)]
    }
}
