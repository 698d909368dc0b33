package import MatrixModel
package import Primitives
package import Projections

/// The progress of event delivery to one integration, stored with the integration's bot account.
///
/// A cursor contains only positions, never the content of events.
package struct DeliveryCursor: Row {
    /// The maximum number of events in all pending transactions.
    package static let pendingEventsMax = 256
    package static let roomPositionsMax = 1_024

    /// The location of an event. For a to-device message, `roomID` holds the recipient's user ID.
    package struct PendingEvent: Hashable, Sendable {
        package var roomID: RoomID
        package var position: StreamPosition

        package init(roomID: RoomID, position: StreamPosition) {
            self.roomID = roomID
            self.position = position
        }

        func isAtOrAfter(_ end: DeliveryPosition, _ directory: AccountDirectory) -> Bool {
            position >= end.position && directory.partition(of: roomID) == end.partition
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

    /// The events of one sender in a range of a room's timeline. The scan has passed over them to
    /// reach the events of other senders.
    package struct Backlog: Hashable, Sendable {
        /// The room, and the first position that has not been read again.
        package var start: PendingEvent
        /// The position after the last event.
        package var end: StreamPosition
        package var sender: UserID
        /// The number of events, including those that have since expired.
        package var count: UInt64 = 0

        package init(from start: PendingEvent, sender: UserID) {
            self.start = start
            self.end = start.position
            self.sender = sender
        }

        func encode(into writer: inout ByteWriter) {
            start.encode(into: &writer)
            writer.varint(end.raw)
            writer.string(sender)
            writer.varint(count)
        }

        init(from reader: inout ByteReader) throws(DecodeError) {
            start = try PendingEvent(from: &reader)
            end = StreamPosition(try reader.varint())
            sender = try reader.string()
            count = try reader.varint()
        }
    }

    /// A transaction that the integration has not acknowledged.
    package struct PendingTransaction: Hashable, Sendable {
        package var id: ByteString
        /// The events. The list is empty while the next event of the backlog has not been read.
        package var events: [PendingEvent]
        package var failure: Failure?
        /// The events that take this transaction's place in the queue, one after the other.
        package var backlog: Backlog?

        package init(id: ByteString, events: [PendingEvent], failure: Failure? = nil) {
            self.id = id
            self.events = events
            self.failure = failure
        }

        func encode(into writer: inout ByteWriter) {
            writer.string(id)
            writer.varint(events.count)
            for event in events { event.encode(into: &writer) }
            writer.u8((failure == nil ? 0 : 1) | (backlog == nil ? 0 : 2))
            failure?.encode(into: &writer)
            backlog?.encode(into: &writer)
        }

        init(from reader: inout ByteReader) throws(DecodeError) {
            id = try reader.string()
            events = try reader.list(limit: pendingEventsMax) { reader throws(DecodeError) in
                try PendingEvent(from: &reader)
            }
            let flags = try reader.u8()
            guard flags < 4 else { throw .invalid("unknown transaction flags") }
            if flags & 1 != 0 { failure = try Failure(from: &reader) }
            if flags & 2 != 0 { backlog = try Backlog(from: &reader) }
        }
    }

    /// The number of times that the cursor has been stored.
    package var revision: UInt64 = 0
    /// The timeline of the latest restore that the positions reflect, or 0 if there was none.
    package var timeline: UInt64 = 0
    /// The first position that has not been examined in each partition. A partition without an
    /// entry is still at the integration's start position.
    package var positions: [DeliveryPosition] = []
    /// The first unexamined position of each room that is behind or ahead of its partition.
    package var roomPositions: [PendingEvent] = []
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

    /// The number of events in all pending transactions. A backlog reserves the place of one event.
    package var pendingEventCount: Int { pending.reduce(0) { $0 + max(1, $1.events.count) } }

    /// The part of `setAside` that waits to be sent again.
    package var resending: Range<UInt64> {
        setAside.lowerBound..<max(setAside.lowerBound, resendEnd)
    }

    /// Removes a transaction, but keeps its place in the queue if it has a backlog.
    package mutating func complete(_ id: ByteString) {
        guard let index = pending.firstIndex(where: { $0.id == id }) else { return }
        pending[index].events = []
        pending[index].failure = nil
        if pending[index].backlog == nil { pending.remove(at: index) }
    }

    /// Discards the positions of a partition from `end` on, because new events will reuse them.
    ///
    /// - Parameter start: The integration's start position in that partition.
    package mutating func rewind(
        to end: DeliveryPosition,
        start: StreamPosition,
        _ directory: AccountDirectory
    ) {
        if positions.last(where: { $0.partition == end.partition })?.position ?? start
            > end.position
        {
            positions.removeAll { $0.partition == end.partition }
            positions.append(end)
        }
        func isDiscarded(_ event: PendingEvent) -> Bool { event.isAtOrAfter(end, directory) }
        roomPositions = roomPositions.map {
            isDiscarded($0) ? .init(roomID: $0.roomID, position: end.position) : $0
        }
        for index in pending.indices {
            pending[index].events.removeAll(where: isDiscarded)
            if let backlog = pending[index].backlog,
                isDiscarded(.init(roomID: backlog.start.roomID, position: backlog.end))
            {
                pending[index].backlog?.end = end.position
            }
        }
        for transaction in pending where transaction.events.isEmpty { complete(transaction.id) }
    }

    /// Ends a failing transaction, and returns the rows that must be stored with the cursor.
    package mutating func setAside(_ transaction: PendingTransaction) -> [SetAsideEvent] {
        guard let cause = transaction.failure else { return [] }
        complete(transaction.id)
        if pending.allSatisfy({ $0.failure == nil }) { failure = nil }
        setAside = setAside.lowerBound..<setAside.upperBound + UInt64(transaction.events.count)
        return transaction.events.map { SetAsideEvent($0, timeline: timeline, failure: cause) }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(revision)
        writer.varint(timeline)
        writer.varint(positions.count)
        for position in positions { position.encode(into: &writer) }
        writer.varint(roomPositions.count)
        for room in roomPositions { room.encode(into: &writer) }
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
        roomPositions = try reader.list(limit: Self.roomPositionsMax) {
            reader throws(DecodeError) in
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
