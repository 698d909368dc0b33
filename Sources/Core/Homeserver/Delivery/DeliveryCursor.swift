package import MatrixModel
package import Primitives
package import Projections

extension DeliveryCursor {
    /// The maximum number of events in all pending transactions.
    package static let pendingEventsMax = 256
    package static let roomPositionsMax = 1_024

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

    func check() throws(DecodeError) {
        guard resendEnd <= setAside.upperBound else { throw .invalid("invalid set-aside range") }
    }
}

extension DeliveryCursor.PendingEvent {
    func isAtOrAfter(_ end: DeliveryPosition, _ directory: AccountDirectory) -> Bool {
        position >= end.position && directory.partition(of: roomID) == end.partition
    }
}

extension DeliveryCursor.Backlog {
    package init(from start: DeliveryCursor.PendingEvent, sender: UserID) {
        self.start = start
        self.end = start.position
        self.sender = sender
    }
}

extension DeliveryCursor.PendingTransaction {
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
        events = try reader.list(
            limit: DeliveryCursor.pendingEventsMax,
            DeliveryCursor.PendingEvent.init(from:)
        )
        let flags = try reader.u8()
        guard flags < 4 else { throw .invalid("unknown transaction flags") }
        if flags & 1 != 0 { failure = try .init(from: &reader) }
        if flags & 2 != 0 { backlog = try .init(from: &reader) }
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
