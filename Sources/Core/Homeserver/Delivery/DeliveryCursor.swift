package import MatrixModel
package import Primitives
package import Projections

/// The progress of event delivery to one integration, stored with the integration's bot account.
///
/// A cursor contains only positions, never the content of events.
package struct DeliveryCursor: Row {
    /// The maximum number of events in all pending transactions.
    package static let pendingEventsMax = 256
    package static let laggingRoomsMax = 512

    /// The location of an event.
    package struct PendingEvent: Hashable, Sendable {
        package var roomID: RoomID
        package var position: StreamPosition

        package init(roomID: RoomID, position: StreamPosition) {
            self.roomID = roomID
            self.position = position
        }

        func encode(into writer: inout ByteWriter) {
            writer.string(roomID)
            writer.varint(position.raw)
        }

        init(from reader: inout ByteReader) throws(DecodeError) {
            roomID = try reader.string()
            position = StreamPosition(try reader.varint())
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

        func encode(into writer: inout ByteWriter) {
            writer.varint(since)
            writer.string(reason)
        }

        init(from reader: inout ByteReader) throws(DecodeError) {
            since = try reader.wallTime()
            reason = try reader.string()
        }
    }

    /// A transaction that the integration has not acknowledged.
    package struct PendingTransaction: Hashable, Sendable {
        package var id: ByteString
        package var events: [PendingEvent]
        package var failure: Failure?

        package init(id: ByteString, events: [PendingEvent], failure: Failure? = nil) {
            self.id = id
            self.events = events
            self.failure = failure
        }

        func encode(into writer: inout ByteWriter) {
            writer.string(id)
            writer.varint(events.count)
            for event in events { event.encode(into: &writer) }
            writer.bool(failure != nil)
            failure?.encode(into: &writer)
        }

        init(from reader: inout ByteReader) throws(DecodeError) {
            id = try reader.string()
            events = try reader.list(limit: pendingEventsMax) { reader throws(DecodeError) in
                try PendingEvent(from: &reader)
            }
            if try reader.bool() { failure = try Failure(from: &reader) }
        }
    }

    /// The number of times that the cursor has been stored.
    package var revision: UInt64 = 0
    /// The timeline of the latest restore that the positions reflect, or 0 if there was none.
    package var timeline: UInt64 = 0
    /// The first position that has not been examined in each partition. A partition without an
    /// entry is still at the integration's start position.
    package var positions: [DeliveryPosition] = []
    /// The first unexamined position of each room that has fallen behind its partition, because it
    /// had to wait for a pending transaction.
    package var laggingRooms: [PendingEvent] = []
    /// The pending transactions, oldest first.
    package var pending: [PendingTransaction] = []
    /// The failed attempts since the integration last accepted any transaction.
    package var failure: Failure?
    /// The numbers of the events that are set aside.
    package var setAside: Range<UInt64> = 0..<0
    /// The number before which the events of `setAside` must be sent again.
    package var resendEnd: UInt64 = 0
    /// The latest time at which events were skipped because they had expired or were unreadable.
    package var missedAt: WallTime?

    package init() {}

    /// The number of events in all pending transactions.
    package var pendingEventCount: Int { pending.reduce(0) { $0 + $1.events.count } }

    /// The part of `setAside` that waits to be sent again.
    package var resending: Range<UInt64> {
        setAside.lowerBound..<max(setAside.lowerBound, resendEnd)
    }

    /// Ends a failing transaction, and returns the rows that must be stored with the cursor.
    package mutating func setAside(_ transaction: PendingTransaction) -> [SetAsideEvent] {
        guard let cause = transaction.failure else { return [] }
        pending.removeAll { $0.id == transaction.id }
        if pending.allSatisfy({ $0.failure == nil }) { failure = nil }
        setAside = setAside.lowerBound..<setAside.upperBound + UInt64(transaction.events.count)
        return transaction.events.map { SetAsideEvent($0, timeline: timeline, failure: cause) }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(revision)
        writer.varint(timeline)
        writer.varint(positions.count)
        for position in positions { position.encode(into: &writer) }
        writer.varint(laggingRooms.count)
        for room in laggingRooms { room.encode(into: &writer) }
        writer.varint(pending.count)
        for transaction in pending { transaction.encode(into: &writer) }
        writer.bool(failure != nil)
        failure?.encode(into: &writer)
        writer.varint(setAside.lowerBound)
        writer.varint(setAside.upperBound)
        writer.varint(resendEnd)
        writer.bool(missedAt != nil)
        if let missedAt { writer.varint(missedAt) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        revision = try reader.varint()
        timeline = try reader.varint()
        positions = try reader.list(limit: PartitionMap.countMax) { reader throws(DecodeError) in
            try DeliveryPosition(from: &reader)
        }
        laggingRooms = try reader.list(limit: Self.laggingRoomsMax) { reader throws(DecodeError) in
            try PendingEvent(from: &reader)
        }
        pending = try reader.list(limit: Self.pendingEventsMax) { reader throws(DecodeError) in
            try PendingTransaction(from: &reader)
        }
        if try reader.bool() { failure = try Failure(from: &reader) }
        let (start, end) = (try reader.varint(), try reader.varint())
        resendEnd = try reader.varint()
        guard max(start, resendEnd) <= end else { throw .invalid("invalid set-aside range") }
        setAside = start..<end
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
