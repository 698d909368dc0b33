package import MatrixModel
package import Primitives
package import Projections

/// The record of what linked groups have given a user in a room. The room's partition stores it.
package struct LinkedMemberRow: Row {
    package var powerLevel: UInt8
    /// The level that the user has without groups, or the maximum if none has been recorded.
    package var ownLevel = UInt8.max
    /// The linked room whose membership let the user join this restricted room.
    package var source: RoomID?
    /// Whether a group added or adopted the user. Groups remove no other user.
    package var isManaged: Bool
    /// Whether the user is joined. Member events update it, so that no plan has to read them.
    package var isJoined = true

    package init(powerLevel: UInt8, isManaged: Bool) {
        (self.powerLevel, self.isManaged) = (powerLevel, isManaged)
    }

    /// Returns the scope for commands that read the records of a room.
    static func scope(of room: RoomID) -> ByteString { "linked members of \(room)" }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(powerLevel)
        writer.u8(ownLevel)
        writer.optional(source)
        writer.bool(isManaged)
        writer.bool(isJoined)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        powerLevel = try reader.u8()
        ownLevel = try reader.u8()
        source = try reader.optionalString()
        isManaged = try reader.bool()
        isJoined = try reader.bool()
    }
}

/// A fact that stores or deletes the record of a linked member, and sets the room's revision.
package struct LinkedMemberSet: FactPayload {
    package static var kind: UInt8 { 102 }
    package var restoreRule: RestoreRule { .undo }

    package var roomID: RoomID
    package var revision: UInt64
    package var userID: UserID
    package var row: LinkedMemberRow?

    package init(roomID: RoomID, revision: UInt64, userID: UserID, row: LinkedMemberRow?) {
        (self.roomID, self.revision, self.userID) = (roomID, revision, userID)
        self.row = row
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.varint(revision)
        writer.string(userID)
        writer.bool(row != nil)
        row?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        revision = try reader.varint()
        userID = try reader.string()
        row = try reader.bool() ? try LinkedMemberRow(from: &reader) : nil
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.linkedMember(roomID, userID)
        if let row { rows.put(key, row) } else { rows.delete(key) }
        rows.put(rows.keys.linkedRoom(roomID), Counter(revision))
        rows.notify(.linkedRoom(roomID))
    }
}

extension Projector {
    /// Updates the record of a linked member after a state event, and reports the events to which
    /// the membership job must react.
    mutating func updateLinkedMembers(of room: RoomID, after event: StoredEvent) throws {
        guard try self[keys.linkedRoom(room)] != nil else { return }
        if let user = event.member {
            let isJoined = membershipValue(event) == "join"
            try change(keys.linkedMember(room, user)) { $0.isJoined = isJoined }
            if !isJoined { notify(.linkedRoom(room)) }
        } else if SendEvent.policySlots.contains(StateSlot(event.type.raw)) {
            notify(.linkedRoom(room))
        }
    }
}

extension StateKeys {
    func linkedMember(_ room: RoomID, _ user: UserID) -> RowKey<LinkedMemberRow> {
        RowKey(key(.linkedMember).text(room).last(user))
    }

    func linkedRoom(_ room: RoomID) -> RowKey<Counter> { RowKey(key(.linkedRoom).last(room)) }
}

extension StateReader {
    /// Returns the record of what groups have given a user in a room.
    package func linkedMember(_ user: UserID, of room: RoomID) throws -> LinkedMemberRow? {
        try self[keys.linkedMember(room, user)]
    }

    /// Returns the rooms of this partition that have had linked members, with their revisions.
    package func linkedRooms() throws -> [(name: RoomID, row: Counter)] {
        try named(RowPrefix<Counter>(keys.key(.linkedRoom)), as: RoomID.self)
    }

    /// Returns the records of a room's linked members.
    package func linkedMembers(of room: RoomID) throws -> [UserID: LinkedMemberRow] {
        var found: [UserID: LinkedMemberRow] = [:]
        try rows(RowPrefix<LinkedMemberRow>(keys.key(.linkedMember).text(room))) { key, row in
            if let user = key.last(as: UserID.self) { found[user] = row }
            return true
        }
        return found
    }
}
