package import MatrixModel
import Primitives
package import Projections

extension LinkedMemberRow {
    /// Returns the scope for commands that read the records of a room.
    static func scope(of room: RoomID) -> ByteString { "linked members of \(room)" }
}

extension LinkedMemberSet {
    package var restoreRule: RestoreRule { .undo }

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
