package import MatrixModel
package import Primitives
package import Projections

extension RoomHeadRow {
    package static let version: UInt8 = 4

    package init(lastEventID: EventID?, depth: UInt64, lastPosition: StreamPosition) {
        self.lastEventID = lastEventID
        self.depth = depth
        self.lastPosition = lastPosition
        lastReceipt = .zero
        isPublic = false
    }
}

extension TimelineRow {
    package var sizeHint: Int { event.sizeHint + 1 }
}

extension TimelineRow {
    /// The event in a stored row, read in place; nil for a row of another version.
    package static func event(in value: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        guard value.count > 1, value[0] == version else { return nil }
        return UnsafeRawBufferPointer(rebasing: value[1...])
    }
}

extension StateRow {
    package var sizeHint: Int { event.sizeHint + 16 }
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
