package import MatrixModel
package import Primitives
package import Projections

/// The immutable properties of a room. `number` is the position of its create event and serves as a
/// short ID within the partition.
package struct RoomRow: Row {
    package var number: UInt64
    package var version: String
    package var keyID: UInt64
    package var creator: UserID

    package init(number: UInt64, version: String, keyID: UInt64, creator: UserID) {
        self.number = number
        self.version = version
        self.keyID = keyID
        self.creator = creator
    }
    package func encode(into writer: inout ByteWriter) {
        writer.u64(number)
        writer.string(version)
        writer.varint(keyID)
        writer.string(creator)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        number = try reader.u64()
        version = try reader.string()
        keyID = try reader.varint()
        creator = try reader.string()
    }
}

/// The mutable summary of a room, updated with every event.
package struct RoomHeadRow: Row {
    package var lastEventID: EventID?
    package var depth: UInt64
    package var lastPosition: StreamPosition
    /// Log index of the entry that last changed a receipt or deleted expired messages; zero for
    /// none.
    package var lastReceipt: LogIndex
    package var counts = RoomCounts()
    package var isPublic: Bool
    /// The position of the latest event that has bundled aggregations, or zero if there is none.
    package var lastRelated = StreamPosition.zero
    /// The position before which all messages have expired.
    package var expiredEnd = StreamPosition.zero
    /// Log index of the entry that last deleted expired messages; zero for none.
    package var lastExpiry = LogIndex.zero
    /// Log index of the entry that last deleted messages beyond `expiredEnd`; zero for none.
    package var lastEarlyExpiry = LogIndex.zero

    package static let version: UInt8 = 4

    package init(lastEventID: EventID?, depth: UInt64, lastPosition: StreamPosition) {
        self.lastEventID = lastEventID
        self.depth = depth
        self.lastPosition = lastPosition
        lastReceipt = .zero
        isPublic = false
    }
    package func encode(into writer: inout ByteWriter) {
        writer.stringOrEmpty(lastEventID)
        writer.varint(depth)
        writer.u64(lastPosition.raw)
        writer.u64(lastReceipt.raw)
        counts.encode(into: &writer)
        writer.bool(isPublic)
        writer.varint(lastRelated.raw)
        writer.varint(expiredEnd.raw)
        writer.varint(lastExpiry.raw)
        if lastEarlyExpiry > .zero { writer.varint(lastEarlyExpiry.raw) }
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        lastEventID = try reader.stringOrNil()
        depth = try reader.varint()
        lastPosition = StreamPosition(try reader.u64())
        lastReceipt = LogIndex(try reader.u64())
        counts = try RoomCounts(from: &reader)
        isPublic = try reader.bool()
        lastRelated = StreamPosition(try reader.varint())
        expiredEnd = StreamPosition(try reader.varint())
        lastExpiry = LogIndex(try reader.varint())
        if reader.isAtEnd { return }
        lastEarlyExpiry = LogIndex(try reader.varint())
        // Zero is never written, so such a byte is not part of the row.
        guard lastEarlyExpiry > .zero else { throw .trailingBytes(1) }
    }
}

/// An event in a room's timeline, encrypted as it is in the log.
package struct TimelineRow: Row {
    package var event: StoredEvent
    package init(_ event: StoredEvent) { self.event = event }
    package var sizeHint: Int { event.sizeHint + 1 }
    package func encode(into writer: inout ByteWriter) { event.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        event = try StoredEvent(from: &reader)
    }
}

extension TimelineRow {
    /// The event in a stored row, read in place; nil for a row of another version.
    package static func event(in value: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        guard value.count > 1, value[0] == version else { return nil }
        return UnsafeRawBufferPointer(rebasing: value[1...])
    }
}

/// The room and timeline position of an event.
package struct EventLocationRow: Row {
    package var room: UInt64
    package var position: StreamPosition
    package init(room: UInt64, position: StreamPosition) {
        self.room = room
        self.position = position
    }
    package func encode(into writer: inout ByteWriter) {
        writer.varint(room)
        writer.varint(position.raw)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        room = try reader.varint()
        position = StreamPosition(try reader.varint())
    }
}

/// The current event for a state key, with its position. The row contains a copy of the event,
/// encrypted as it is in the log.
package struct StateRow: Row {
    package var position: StreamPosition
    package var event: StoredEvent
    package init(position: StreamPosition, event: StoredEvent) {
        self.position = position
        self.event = event
    }
    package var sizeHint: Int { event.sizeHint + 16 }
    package func encode(into writer: inout ByteWriter) {
        writer.u64(position.raw)
        event.encode(into: &writer)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        position = StreamPosition(try reader.u64())
        event = try StoredEvent(from: &reader)
    }
}

extension StateRow {
    /// Position and event of a stored row, read in place; nil for a row of another version.
    package static func parts(
        of value: UnsafeRawBufferPointer
    ) -> (position: StreamPosition, event: UnsafeRawBufferPointer)? {
        guard value.count > 9, value[0] == version else { return nil }
        let raw = value.loadUnaligned(fromByteOffset: 1, as: UInt64.self).bigEndian
        return (StreamPosition(raw), UnsafeRawBufferPointer(rebasing: value[9...]))
    }
}

/// The value of a state key at a position: the event ID and the one string that visibility checks
/// need (the `membership` or the history visibility setting).
package struct StateHistoryRow: Row {
    package var eventID: EventID
    package var word: String
    package init(eventID: EventID, word: String) {
        self.eventID = eventID
        self.word = word
    }
    package func encode(into writer: inout ByteWriter) {
        writer.string(eventID)
        writer.string(word)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        eventID = try reader.string()
        word = try reader.string()
    }
}

/// The type and state key of the state event at a position.
package struct StateLogRow: Row {
    package var type: ByteString
    package var stateKey: ByteString
    package init(type: ByteString, stateKey: ByteString) {
        self.type = type
        self.stateKey = stateKey
    }
    package func encode(into writer: inout ByteWriter) {
        writer.string(type)
        writer.string(stateKey)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        type = try reader.string()
        stateKey = try reader.string()
    }
}

extension StateKeys {
    package func roomByID(_ roomID: RoomID) -> RowKey<RoomRow> {
        RowKey(key(.roomByID).last(roomID))
    }
    package var rooms: RowPrefix<RoomRow> { RowPrefix(key(.roomByID)) }
    package func roomHead(_ room: UInt64) -> RowKey<RoomHeadRow> {
        RowKey(key(.roomHead).u64(room))
    }
    package func timeline(_ room: UInt64, _ position: StreamPosition) -> RowKey<TimelineRow> {
        RowKey(key(.timeline).u64(room).u64(position.raw))
    }
    package func timeline(_ room: UInt64) -> RowPrefix<TimelineRow> {
        RowPrefix(key(.timeline).u64(room))
    }
    package func event(_ eventID: EventID) -> RowKey<EventLocationRow> {
        RowKey(key(.eventByID).raw(eventID.packed))
    }
    package func currentState(
        _ room: UInt64,
        _ type: ByteString,
        _ stateKey: ByteString
    ) -> RowKey<StateRow> {
        RowKey(key(.currentState).u64(room).text(type).last(stateKey))
    }
    /// The whole current state of a room, or that of one type.
    package func currentState(_ room: UInt64, type: ByteString? = nil) -> RowPrefix<StateRow> {
        let all = key(.currentState).u64(room)
        return RowPrefix(type.map { all.text($0) } ?? all)
    }
    package func stateHistory(
        _ room: UInt64,
        _ type: ByteString,
        _ stateKey: ByteString,
        _ position: StreamPosition
    ) -> RowKey<StateHistoryRow> {
        RowKey(key(.stateHistory).u64(room).text(type).text(stateKey).u64(position.raw))
    }
    /// The history of one state key.
    package func stateHistory(
        _ room: UInt64,
        _ type: ByteString,
        _ stateKey: ByteString
    ) -> RowPrefix<StateHistoryRow> {
        RowPrefix(key(.stateHistory).u64(room).text(type).text(stateKey))
    }
    /// The history of all state keys of a room, or of those of one type.
    package func stateHistory(_ room: UInt64, type: ByteString? = nil) -> RowPrefix<StateHistoryRow>
    {
        let all = key(.stateHistory).u64(room)
        return RowPrefix(type.map { all.text($0) } ?? all)
    }
    package func stateLog(_ room: UInt64, _ position: StreamPosition) -> RowKey<StateLogRow> {
        RowKey(key(.stateLog).u64(room).u64(position.raw))
    }
    package func stateLog(_ room: UInt64) -> RowPrefix<StateLogRow> {
        RowPrefix(key(.stateLog).u64(room))
    }
    /// The value is the room's ID.
    package func publicRoom(_ room: UInt64) -> RowKey<BareRow> {
        RowKey(key(.publicRoom).u64(room))
    }
    package var publicRooms: RowPrefix<BareRow> { RowPrefix(key(.publicRoom)) }
}
