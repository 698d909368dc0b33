package import MatrixModel
package import Primitives
package import Projections

/// A user's membership in a room, as last reported to the account's partition.
package struct MembershipRow: Row {
    /// The index of the entry in the account's partition that recorded the membership.
    package var index: LogIndex
    /// The log index of the user's latest join, or zero if the user never joined. It is retained
    /// after the user leaves. A sync with an older token sends the room as newly joined.
    package var entered: LogIndex
    package var membership: String
    /// The membership before this one; empty for none.
    package var previous: String
    package var eventID: EventID
    package var sender: UserID
    package var roomPartition: PartitionID
    package var position: StreamPosition
    package var isForgotten: Bool
    package var isDirect: Bool
    /// For invitations and knocks, the room's stripped state, encrypted as it is in the room.
    package var strippedState: [StoredEvent]

    package init(
        index: LogIndex,
        entered: LogIndex,
        membership: String,
        previous: String,
        eventID: EventID,
        sender: UserID,
        roomPartition: PartitionID,
        position: StreamPosition,
        isForgotten: Bool,
        isDirect: Bool,
        strippedState: [StoredEvent]
    ) {
        self.index = index
        self.entered = entered
        self.membership = membership
        self.previous = previous
        self.eventID = eventID
        self.sender = sender
        self.roomPartition = roomPartition
        self.position = position
        self.isForgotten = isForgotten
        self.isDirect = isDirect
        self.strippedState = strippedState
    }
    package func encode(into writer: inout ByteWriter) {
        writer.u64(index.raw)
        writer.u64(entered.raw)
        writer.string(membership)
        writer.string(previous)
        writer.string(eventID)
        writer.string(sender)
        writer.u16(roomPartition.raw)
        writer.u64(position.raw)
        writer.bool(isForgotten)
        writer.bool(isDirect)
        writer.varint(strippedState.count)
        for event in strippedState { event.encode(into: &writer) }
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        index = LogIndex(try reader.u64())
        entered = LogIndex(try reader.u64())
        membership = try reader.string()
        previous = try reader.string()
        eventID = try reader.string()
        sender = try reader.string()
        roomPartition = PartitionID(try reader.u16())
        position = StreamPosition(try reader.u64())
        isForgotten = try reader.bool()
        isDirect = try reader.bool()
        strippedState = []
        for _ in 0..<(try reader.count(limit: 64)) {
            strippedState.append(try StoredEvent(from: &reader))
        }
    }

    /// Returns the scope for commands that read a user's set of rooms.
    static func scope(of userID: UserID) -> ByteString { "rooms of \(userID)" }
}

extension StateKeys {
    package func membership(_ user: UserID, _ room: RoomID) -> RowKey<MembershipRow> {
        RowKey(key(.membership).text(user).last(room))
    }
    package func memberships(_ user: UserID) -> RowPrefix<MembershipRow> {
        RowPrefix(key(.membership).text(user))
    }
}

extension StateReader {
    package func membership(_ user: UserID, _ roomID: RoomID) throws -> MembershipRow? {
        try self[keys.membership(user, roomID)]
    }

    /// Returns the user's memberships, sorted by room ID.
    package func memberships(_ user: UserID) throws -> [(roomID: RoomID, row: MembershipRow)] {
        try named(keys.memberships(user), as: RoomID.self).map { ($0.name, $0.row) }
    }
}
