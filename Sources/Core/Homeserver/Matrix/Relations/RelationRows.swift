import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// One event among those that relate to another, directly or over up to two others.
package struct RelationRow: Row {
    package var kind: ByteString
    package var type: ByteString
    package var sender: UserID
    package var eventID: EventID
    /// Position of the event that it relates to directly.
    package var parent: StreamPosition
    /// Root of the thread that it is in by what it relates to, whatever becomes of that; nil for none, and for an
    /// event that names its thread itself.
    package var thread: ByteString?
    /// Whether the summary of its parent counts it.
    package var isCounted = false
    /// Positions of the events before and after it in its thread; zero for none.
    package var previous = StreamPosition.zero
    package var next = StreamPosition.zero

    package init(_ event: StoredEvent, as kind: ByteString, to parent: StreamPosition) {
        self.kind = kind
        type = event.type
        sender = event.sender
        eventID = event.eventID
        self.parent = parent
    }
    package var sizeHint: Int { 192 }
    package func encode(into writer: inout ByteWriter) {
        writer.string(kind)
        writer.string(type)
        writer.string(sender)
        writer.string(eventID)
        writer.varint(parent.raw)
        writer.optional(thread)
        writer.bool(isCounted)
        writer.varint(previous.raw)
        writer.varint(next.raw)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        kind = try reader.string()
        type = try reader.string()
        sender = try reader.string()
        eventID = try reader.string()
        parent = StreamPosition(try reader.varint())
        thread = try reader.optionalString()
        isCounted = try reader.bool()
        previous = StreamPosition(try reader.varint())
        next = StreamPosition(try reader.varint())
    }
}

/// What an event's readers are told with it of the events that relate to it. No row: nothing.
package struct RelationSummaryRow: Row {
    /// Edits of it by its sender.
    package var replacements: UInt64 = 0
    package var references: UInt64 = 0
    /// Events of the thread that it is the root of.
    package var threaded: UInt64 = 0
    /// The latest of them; zero for none.
    package var latest = StreamPosition.zero

    package init() {}

    package var isEmpty: Bool { replacements == 0 && references == 0 && threaded == 0 }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(replacements)
        writer.varint(references)
        writer.varint(threaded)
        writer.varint(latest.raw)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        replacements = try reader.varint()
        references = try reader.varint()
        threaded = try reader.varint()
        latest = StreamPosition(try reader.varint())
    }
}

extension StateKeys {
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
    /// Of what relates to an event directly: who says so, and as what.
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
    /// Threads by the latest event of each. Holds the root's position.
    package func thread(_ room: UInt64, _ latest: StreamPosition) -> RowKey<Counter> {
        RowKey(key(.threadOrder).u64(room).u64(latest.raw))
    }
    package func threads(_ room: UInt64) -> RowPrefix<Counter> {
        RowPrefix(key(.threadOrder).u64(room))
    }
}

extension StateReader {
    /// Positions of what one person says of an event directly, as one kind of relation, the latest first.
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
