import Keyspace
package import MatrixModel
import MatrixRules
package import Primitives
package import Projections

/// Tells a room that a member has other devices, or other keys, than before: who encrypts for them must look.
package struct DeviceListChanged: PartitionMessage {
    package static var kind: UInt8 { 66 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var roomID: RoomID

    package init(userID: UserID, roomID: RoomID) {
        self.userID = userID
        self.roomID = roomID
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(roomID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        roomID = try reader.string()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        guard let room = try rows.room(roomID) else { return }
        let key = rows.keys.deviceList(room.number, userID)
        if let before = try rows[key] {
            rows.delete(rows.keys.deviceListLog(room.number, LogIndex(before.value), userID))
        }
        rows.put(key, Counter(place.index.raw))
        rows.put(rows.keys.deviceListLog(room.number, place.index, userID), .empty)
        rows.note(.deviceLists(roomID: roomID, index: place.index))
    }

    package var scopes: [ByteString] { [] }

    /// Nobody encrypts in a room that is not encrypted.
    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Reception {
        let encryption = StateSlot("m.room.encryption")
        let member = StateSlot("m.room.member", userID.raw)
        guard let head = try decider.head(roomID, knowing: [encryption, member]),
            head.event(at: encryption) != nil
        else { return .replaced([]) }
        switch head.membership(of: userID) {
        case .join, .invite: return .recorded
        default: return .replaced([])
        }
    }
}

extension MembershipRow {
    /// What is read to have rooms hear of a user's devices (`spreadDeviceList`): which rooms there are must not
    /// change meanwhile, or one of them never hears of it.
    static func scopes(ofDevicesOf user: UserID) -> [ByteString] {
        [ByteString(user), scope(of: user)]
    }
}

extension Decider {
    /// Has all rooms hear of it where somebody may encrypt for the user.
    func spreadDeviceList(of userID: UserID) throws -> [Fact] {
        try rows.memberships(userID).filter { ["join", "invite"].contains($0.row.membership) }
            .map { roomID, _ in
                DeviceListChanged(userID: userID, roomID: roomID)
                    .queued(for: map.partition(of: roomID))
            }
    }

    /// Logs devices out. Others hear of it where they may have encrypted for one of them.
    func remove(_ devices: [DeviceID], of userID: UserID) throws -> [Fact] {
        guard !devices.isEmpty else { return [] }
        let removed = Fact.devicesRemoved(DevicesRemoved(userID: userID, deviceIDs: devices))
        let wasKnown = try devices.contains {
            try rows.deviceKeys(userID, $0)?.published.isEmpty == false
        }
        return [removed] + (wasKnown ? try spreadDeviceList(of: userID) : [])
    }
}

extension StateKeys {
    func deviceList(_ room: UInt64, _ user: UserID) -> RowKey<Counter> {
        RowKey(key(.deviceList).u64(room).last(user))
    }
    /// By the index that changed them: a sync reads those that are new and no others.
    func deviceListLog(_ room: UInt64, _ index: LogIndex, _ user: UserID) -> RowKey<BareRow> {
        RowKey(key(.deviceListLog).u64(room).u64(index.raw).last(user))
    }
    func deviceListLog(_ room: UInt64, from index: LogIndex) -> RowKey<BareRow> {
        RowKey(key(.deviceListLog).u64(room).u64(index.raw))
    }
    func deviceListLog(_ room: UInt64) -> RowPrefix<BareRow> {
        RowPrefix(key(.deviceListLog).u64(room))
    }
}

extension StateReader {
    /// Members whose devices changed after `index`, up to and including `last`.
    package func deviceLists(
        in room: RoomRow,
        since index: LogIndex,
        until last: LogIndex
    ) throws -> [UserID] {
        var found: [UserID] = []
        try scan(
            keys.deviceListLog(room.number),
            from: keys.deviceListLog(room.number, from: index.next),
            to: keys.deviceListLog(room.number, from: last.next)
        ) { key, _ in
            _ = key.u64()
            if let user = key.last(as: UserID.self) { found.append(user) }
            return true
        }
        return found
    }
}
