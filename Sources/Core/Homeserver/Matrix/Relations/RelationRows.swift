package import MatrixModel
package import Primitives
package import Projections

/// An index row for an event that relates to another event, directly or through up to two
/// intermediate events.
package struct RelationRow: Row {
    package var kind: ByteString
    package var type: ByteString
    package var sender: UserID
    package var eventID: EventID
    /// The position of the event to which this event relates directly.
    package var parent: StreamPosition
    /// The root of the thread that this event belongs to through its ancestors, even if they are
    /// later redacted.
    ///
    /// Nil if there is no such thread, or if the event has a thread relation itself.
    package var thread: ByteString?
    /// Whether the parent's `RelationSummaryRow` counts this event.
    package var isCounted = false
    /// The positions of the previous and next events in the thread, or zero if there is none.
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

/// The counts of an event's relations, used for its bundled aggregations. An event without counted
/// relations has no row.
package struct RelationSummaryRow: Row {
    /// The number of edits by the event's sender.
    package var replacements: UInt64 = 0
    package var references: UInt64 = 0
    /// The number of events in the thread of which this event is the root.
    package var threaded: UInt64 = 0
    /// The position of the latest event in the thread, or zero if there is none.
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

/// The positions of the events under which an event's relation is indexed. These events expire
/// first, so their rows cannot be used to find the index rows.
struct RelationTargetsRow: Row {
    var parent: StreamPosition
    var ancestors: [StreamPosition]

    init(parent: StreamPosition, ancestors: [StreamPosition]) {
        self.parent = parent
        self.ancestors = ancestors
    }
    func encode(into writer: inout ByteWriter) {
        writer.varint(parent.raw)
        writer.varint(ancestors.count)
        for ancestor in ancestors { writer.varint(ancestor.raw) }
    }
    init(from reader: inout ByteReader) throws(DecodeError) {
        parent = StreamPosition(try reader.varint())
        ancestors = try reader.list(limit: Relation.stepsMax) { reader throws(DecodeError) in
            StreamPosition(try reader.varint())
        }
    }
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
