import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// The tags and spaces by which a user's rooms are grouped, loaded on first use for one response.
final class RoomGroups {
    private let base: SyncFetch
    private var tagsByRoom: [RoomID: Set<ByteString>] = [:]
    private var childrenBySpace: [RoomID: [RoomID]] = [:]

    init(_ base: SyncFetch) { self.base = base }

    func tags(of roomID: RoomID) throws -> Set<ByteString> {
        if let known = tagsByRoom[roomID] { return known }
        let content = try base.view.accountData(base.user, roomID, "m.tag")
        let root = content.flatMap { try? JSONDocument(parsing: $0).root }
        let names = root?["tags"].map { $0.members.map(\.key) } ?? []
        // No filter contains a longer tag.
        let tags = Set(names.filter { $0.utf8.count <= identifierBytesMax }.map { ByteString($0) })
        tagsByRoom[roomID] = tags
        return tags
    }

    /// Returns the user's rooms that are direct children of one of `spaces`. Spaces that the user
    /// has not joined are ignored.
    func rooms(in spaces: Set<RoomID>, deferring deferred: Set<PartitionID>) throws -> Set<RoomID> {
        let own = Set(base.account.memberships.map(\.roomID))
        var rooms: Set<RoomID> = []
        for entry in base.account.memberships
        where entry.membership == .join && spaces.contains(entry.roomID)
            && !deferred.contains(entry.partition)
        {
            let found =
                try childrenBySpace[entry.roomID]
                ?? base.deferringOnFailure(entry) { try children(of: entry.roomID, among: own) }
            childrenBySpace[entry.roomID] = found
            rooms.formUnion(found)
        }
        return rooms
    }

    private func children(of space: RoomID, among own: Set<RoomID>) throws -> [RoomID] {
        guard try base.view.isMember(base.user, of: space), let rows = try base.view.rows(of: space)
        else { return [] }
        var positions: [StreamPosition] = []
        try rows.reader.states(of: rows.room, type: "m.space.child") { child in
            if let key = child.event.stateKey, own.contains(RoomID(trusted: key.raw)) {
                positions.append(child.position)
            }
            return true
        }
        return try positions.compactMap {
            try rows.event(at: $0).flatMap { SpaceChild($0) }?.roomID
        }
    }
}
