import Homeserver
package import MatrixModel
import Primitives
import Projections
import Synchronization

/// The upgrades that group links and webhooks follow. An upgrade stays in the room's partition.
extension ReadView {
    private static let upgradesMax = 100

    /// Returns a room, followed by the rooms that have replaced it through upgrades.
    package func upgradeChain(from room: RoomID) throws -> [RoomID] {
        var rooms = [room]
        while rooms.count <= Self.upgradesMax, let next = try upgrade(of: rooms[rooms.count - 1]) {
            rooms.append(next)
        }
        return rooms
    }

    /// Returns the latest replacement of a room that has a member event of `bot`, or else the room.
    /// A bot that a moderator has removed from a public room thus does not return after an upgrade.
    package func latestUpgrade(of roomID: RoomID, for bot: UserID) throws -> RoomID {
        try upgradeChain(from: roomID).dropFirst().last {
            try room($0)?.stateEventID("m.room.member", ByteString(bot)) != nil
        } ?? roomID
    }

    /// Returns the room that the first upgrade of a room created.
    ///
    /// A room administrator can forge, replace and redact tombstones. Only an upgrade creates a room
    /// in the log entry of a tombstone, and the position of that entry never changes.
    package func upgrade(of roomID: RoomID) throws -> RoomID? {
        let rows = home(of: roomID)
        guard !store.withheld.contains(store.map.partition(of: roomID)),
            let room = try rows.room(roomID)
        else { return nil }
        var (number, count): (UInt64?, Int) = (nil, 0)
        try rows.scan(rows.keys.stateHistory(room.number, "m.room.tombstone", "")) { key, _ in
            let first = StreamPosition(StreamPosition(key.u64() ?? 0).index, 0).raw
            if first > room.number, try rows[rows.keys.roomHead(first)] != nil { number = first }
            count += 1
            return number == nil && count < Self.upgradesMax
        }
        guard let number else { return nil }
        let cached = service.unnamedUpgrades.withLock { $0.find(roomID) }
        if let known = try cached ?? self.room(roomID)?.replacement(),
            try rows.room(known)?.number == number
        {
            return known
        }
        let all = try rows.named(rows.keys.rooms, as: RoomID.self)
        guard let found = all.first(where: { $0.row.number == number })?.name else { return nil }
        service.unnamedUpgrades.withLock { $0.keep(found, roomID) }
        return found
    }
}
