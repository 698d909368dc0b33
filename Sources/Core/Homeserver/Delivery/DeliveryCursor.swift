import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// The progress of event delivery to one integration, stored with the integration's bot account.
///
/// A cursor contains only positions, never the content of events.
package struct DeliveryCursor: Row {
    package static let pendingEventsMax = 100

    /// The location of an event of the pending transaction.
    package struct PendingEvent: Hashable, Sendable {
        package var roomID: RoomID
        package var position: StreamPosition

        package init(roomID: RoomID, position: StreamPosition) {
            self.roomID = roomID
            self.position = position
        }
    }

    /// A series of failed delivery attempts.
    package struct Failure: Hashable, Sendable {
        package var since: WallTime
        package var reason: String

        package init(since: WallTime, reason: String) {
            self.since = since
            self.reason = reason
        }
    }

    /// The number of times that the cursor has been stored.
    package var revision: UInt64 = 0
    /// The timeline of the latest restore that the positions reflect, or 0 if there was none.
    package var timeline: UInt64 = 0
    /// The first position that has not been examined in each partition. A partition without an
    /// entry is still at the integration's start position.
    package var positions: [DeliveryPosition] = []
    /// The ID of the latest transaction.
    package var transactionID: ByteString = ""
    /// The events of that transaction, until the integration acknowledges it.
    package var pending: [PendingEvent] = []
    package var failure: Failure?
    /// The latest time at which events were skipped because they had expired or were unreadable.
    package var missedAt: WallTime?

    package init() {}

    package func encode(into writer: inout ByteWriter) {
        writer.varint(revision)
        writer.varint(timeline)
        writer.varint(positions.count)
        for position in positions { position.encode(into: &writer) }
        writer.string(transactionID)
        writer.varint(pending.count)
        for event in pending {
            writer.string(event.roomID)
            writer.varint(event.position.raw)
        }
        writer.bool(failure != nil)
        if let failure {
            writer.varint(failure.since)
            writer.string(failure.reason)
        }
        writer.bool(missedAt != nil)
        if let missedAt { writer.varint(missedAt) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        revision = try reader.varint()
        timeline = try reader.varint()
        positions = try reader.list(limit: PartitionMap.countMax) { reader throws(DecodeError) in
            try DeliveryPosition(from: &reader)
        }
        transactionID = try reader.string()
        pending = try reader.list(limit: Self.pendingEventsMax) { reader throws(DecodeError) in
            PendingEvent(roomID: try reader.string(), position: StreamPosition(try reader.varint()))
        }
        if try reader.bool() {
            failure = Failure(since: try reader.wallTime(), reason: try reader.string())
        }
        if try reader.bool() { missedAt = try reader.wallTime() }
    }
}

extension StateKeys {
    package func deliveryCursor(_ user: UserID) -> RowKey<DeliveryCursor> {
        RowKey(key(.deliveryCursor).last(user))
    }
}

extension StateReader {
    package func deliveryCursor(of user: UserID) throws -> DeliveryCursor? {
        try self[keys.deliveryCursor(user)]
    }
}
