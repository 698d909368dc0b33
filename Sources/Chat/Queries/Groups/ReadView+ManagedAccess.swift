import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections

extension ReadView {
    /// Returns, in order, the restricted rooms that the members of a room can join, directly or
    /// through other such rooms. It reads the join rules of all rooms.
    package func roomsOpened(by roomID: RoomID) throws -> [RoomID] {
        var opened: [RoomID: [RoomID]] = [:]
        for partition in served {
            let rows = reader(partition)
            for (id, _) in try rows.named(rows.keys.rooms, as: RoomID.self) {
                for allowed in try room(id)?.joinRules().allowedRooms ?? [] {
                    opened[allowed, default: []].append(id)
                }
            }
        }
        var found: Set<RoomID> = []
        var unvisited = [roomID]
        while let next = unvisited.popLast() {
            let rooms = opened.removeValue(forKey: next) ?? []
            found.formUnion(rooms)
            unvisited += rooms
        }
        return found.subtracting([roomID]).sorted()
    }
}

extension RoomView {
    /// Returns the linked room on whose groups a user's membership of this room depends, if any.
    package func linkedRoom(admitting user: UserID) throws -> RoomID? {
        guard let record = try rows.linkedMember(user, of: roomID), record.isManaged else {
            return nil
        }
        return record.source ?? roomID
    }
}

extension ReadService {
    /// Returns whether an account has access that no group controls: a raised power level, or an
    /// invitation to or a past or present membership of a private room.
    package func hasPersonalAccess(_ user: UserID) async throws -> Bool {
        let ids = try await roomsEverEntered(by: user).ids
        guard !ids.isEmpty else { return false }
        let partitions = ids.map { map.partition(of: $0) } + [PartitionID.control]
        let view = try await latest(in: Set(partitions), .linearizable)
        var unmanaged: Set<RoomID> = []
        for id in ids {
            guard let room = try view.room(id), try !room.isServerNoticeRoom() else { continue }
            let granted = Int(try room.rows.linkedMember(user, of: id)?.powerLevel ?? 0)
            if let power = try room.power(),
                power.level(of: user) > max(PowerLevel(granted), power.level(for: .usersDefault))
            {
                return true
            }
            if try room.joinRules().rule != .public { unmanaged.insert(id) }
        }
        let groups = GroupView(view: view)
        // The user's own groups usually account for all rooms.
        for group in try groups.groups(of: user) + groups.groups() where !unmanaged.isEmpty {
            for link in try groups.links(of: group) where link.row.opensPrivateRoom {
                unmanaged.subtract(link.rooms)
            }
        }
        return !unmanaged.isEmpty
    }
}
