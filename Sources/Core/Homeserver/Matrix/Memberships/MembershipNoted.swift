package import MatrixModel
package import Primitives
import Projections

/// A room tells a member's account of a new membership.
package struct MembershipNoted: PartitionMessage {
    package static var kind: UInt8 { 39 }
    package static var retention: Retention { .kept }
    package var userID: UserID
    package var roomID: RoomID
    package var membership: String
    package var eventID: EventID
    package var sender: UserID
    package var roomPartition: UInt16
    package var position: UInt64
    package var strippedState: [StoredEvent]
    package var directTo: Bool

    package init(
        userID: UserID,
        roomID: RoomID,
        membership: String,
        eventID: EventID,
        sender: UserID,
        roomPartition: UInt16,
        position: UInt64,
        strippedState: [StoredEvent],
        directTo: Bool
    ) {
        self.userID = userID
        self.roomID = roomID
        self.membership = membership
        self.eventID = eventID
        self.sender = sender
        self.roomPartition = roomPartition
        self.position = position
        self.strippedState = strippedState
        self.directTo = directTo
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(roomID)
        writer.string(membership)
        writer.string(eventID)
        writer.string(sender)
        writer.u16(roomPartition)
        writer.u64(position)
        writer.varint(strippedState.count)
        for each in strippedState { each.encode(into: &writer) }
        writer.bool(directTo)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        roomID = try reader.string()
        membership = try reader.string()
        eventID = try reader.string()
        sender = try reader.string()
        roomPartition = try reader.u16()
        position = try reader.u64()
        strippedState = []
        for _ in 0..<(try reader.count(limit: EntryBody.factsMax)) {
            strippedState.append(try StoredEvent(from: &reader))
        }
        directTo = try reader.bool()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        let key = rows.keys.membership(userID, roomID)
        let before = try rows[key]
        let comesIn = membership == "join" && before?.membership != "join"
        let row = MembershipRow(
            index: place.index,
            entered: comesIn ? place.index : before?.entered ?? .zero,
            membership: membership,
            previous: before?.membership ?? "",
            eventID: eventID,
            sender: sender,
            roomPartition: PartitionID(roomPartition),
            position: StreamPosition(position),
            isForgotten: false,
            isDirect: directTo,
            strippedState: strippedState
        )
        rows.put(key, row)
        // The room has said so already, maybe before somebody asked here which rooms the user is in.
        rows.note(.membership(userID: userID, roomID: roomID, membership: membership))
        rows.note(.user(userID: userID, .memberships))
    }

    /// It says what is so by now, whatever was known before. A new name comes back from every room that shows
    /// it: were these notes to go one after another, each would wait for a sync of the disk.
    package var scopes: [ByteString] { [] }
    package var scopesChanged: [ByteString] { [MembershipRow.scope(of: userID)] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Reception {
        func isIn(_ membership: String) -> Bool { ["join", "invite"].contains(membership) }
        // The others looked at the user's devices when the room let them in. What changed since did not reach a
        // room that the account had not heard of.
        guard isIn(membership),
            try !isIn(decider.rows.membership(userID, roomID)?.membership ?? "")
        else { return .recorded }
        let changed = try decider.rows.counter(decider.rows.keys.keyNews(userID, of: userID))
        let isRecent = changed > 0 && context.nextIndex.raw - changed < Self.soon
        // Something of the account is under way: its devices, maybe.
        guard isRecent || decider.busy[ByteString(userID)] != nil else { return .recorded }
        let news = DeviceListChanged(userID: userID, roomID: roomID)
        return .replaced([.membershipNoted(self), news.queued(for: PartitionID(roomPartition))])
    }

    /// In entries of the account's partition: some seconds of the busiest one. A room may be heard of late, while
    /// another node begins to lead it.
    private static let soon: UInt64 = 200_000
}
