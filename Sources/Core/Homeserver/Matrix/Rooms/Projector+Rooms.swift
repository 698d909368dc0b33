import MatrixModel
import Primitives
import Projections

/// Caches room rows and room heads while the projector applies a batch.
extension Projector {
    /// Returns a room's row. The row is cached, because a room's number, version and key never
    /// change.
    mutating func room(_ roomID: RoomID) throws -> RoomRow? {
        if let known = rooms[roomID] { return known }
        guard let found = try self[keys.roomByID(roomID)] else { return nil }
        rooms[roomID] = found
        return found
    }

    mutating func begin(_ roomID: RoomID, _ room: RoomRow) {
        rooms[roomID] = room
        put(keys.roomByID(roomID), room)
        setHead(room.number, RoomHeadRow(lastEventID: nil, depth: 0, lastPosition: .zero))
        notify(.roomListing(roomID))
    }

    mutating func head(_ room: UInt64) throws -> RoomHeadRow? {
        if let known = heads[room] { return known }
        guard let found = try self[keys.roomHead(room)] else { return nil }
        heads[room] = found
        return found
    }

    /// Updates a room's head. The head is written once per batch, however many events the batch
    /// contains.
    mutating func setHead(_ room: UInt64, _ head: RoomHeadRow) {
        if !dirtyHeads.contains(room) { dirtyHeads.append(room) }
        heads[room] = head
        hashDeferred(keys.roomHead(room), head)
    }

    mutating func putHeads() {
        for room in dirtyHeads {
            if let head = heads[room] { putBlind(keys.roomHead(room), head) }
        }
        dirtyHeads.removeAll(keepingCapacity: true)
    }
}
