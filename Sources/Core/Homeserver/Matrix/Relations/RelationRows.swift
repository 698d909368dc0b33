package import MatrixModel
package import Primitives
package import Projections

extension RelationRow {
    package init(_ event: StoredEvent, as kind: ByteString, to parent: StreamPosition) {
        self.kind = kind
        type = event.type
        sender = event.sender
        eventID = event.eventID
        self.parent = parent
    }
    package var sizeHint: Int { 192 }
}

extension RelationSummaryRow {
    package var isEmpty: Bool { replacements == 0 && references == 0 && threaded == 0 }
}

extension StateKeys {
    func relationTargets(_ room: UInt64, _ position: StreamPosition) -> RowKey<RelationTargetsRow> {
        RowKey(key(.relationTargets).u64(room).u64(position.raw))
    }
    /// - Parameter target: Position of the event that `position` relates to.
    package func relation(
        _ room: UInt64,
        _ target: StreamPosition,
        _ position: StreamPosition
    ) -> RowKey<RelationRow> {
        RowKey(key(.relation).u64(room).u64(target.raw).u64(position.raw))
    }
    package func relations(_ room: UInt64, _ target: StreamPosition) -> RowPrefix<RelationRow> {
        RowPrefix(key(.relation).u64(room).u64(target.raw))
    }
    /// An index of an event's direct relations by relation type and sender.
    package func relation(
        _ room: UInt64,
        _ target: StreamPosition,
        _ kind: ByteString,
        by sender: UserID,
        _ position: StreamPosition
    ) -> RowKey<BareRow> {
        RowKey(
            key(.relationBy).u64(room).u64(target.raw).text(kind).text(sender).u64(position.raw)
        )
    }
    package func relations(
        _ room: UInt64,
        _ target: StreamPosition,
        _ kind: ByteString
    ) -> RowPrefix<BareRow> {
        RowPrefix(key(.relationBy).u64(room).u64(target.raw).text(kind))
    }
    package func relations(
        _ room: UInt64,
        _ target: StreamPosition,
        _ kind: ByteString,
        by sender: UserID
    ) -> RowPrefix<BareRow> {
        RowPrefix(key(.relationBy).u64(room).u64(target.raw).text(kind).text(sender))
    }
    package func summary(
        _ room: UInt64,
        _ target: StreamPosition
    ) -> RowKey<RelationSummaryRow> {
        RowKey(key(.relationSummary).u64(room).u64(target.raw))
    }
    /// An index of threads by the position of their latest event. The value is the position of the
    /// thread root.
    package func thread(_ room: UInt64, _ latest: StreamPosition) -> RowKey<Counter> {
        RowKey(key(.threadOrder).u64(room).u64(latest.raw))
    }
    package func threads(_ room: UInt64) -> RowPrefix<Counter> {
        RowPrefix(key(.threadOrder).u64(room))
    }
}

extension StateReader {
    /// Calls `body` with the position of each direct relation of one type from `sender` to an
    /// event, newest first, until `body` returns false.
    package func relations(
        to target: StreamPosition,
        _ kind: ByteString,
        by sender: UserID,
        in room: RoomRow,
        _ body: (StreamPosition) throws -> Bool
    ) throws {
        let own = keys.relations(room.number, target, kind, by: sender)
        try scan(own, reverse: true) { key, _ in
            guard let position = key.u64() else { return false }
            return try body(StreamPosition(position))
        }
    }
}
