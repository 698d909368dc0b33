import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Synchronization

/// What a room's rows say of one reader. It stays so until something is said in the room.
struct RoomEntrance: Sendable {
    let room: RoomRow
    let memberships: [VisibilityTimeline.Change<Membership>]
    let visible: VisibilityTimeline
    let stateEnd: StreamPosition?
    let lastRelated: LastRelated

    init(_ access: RoomAccess) {
        room = access.rows.room
        memberships = access.memberships
        visible = access.visible
        stateEnd = access.stateEnd
        lastRelated = access.lastRelated
    }
}

/// The last event of a room that is told with others (`RoomHeadRow.lastRelated`), read by who asks first.
final class LastRelated: Sendable {
    private let known = Mutex<StreamPosition?>(nil)

    func position(in rows: RoomRows) throws -> StreamPosition {
        if let known = known.withLock({ $0 }) { return known }
        let read = try rows.reader.head(rows.room)?.lastRelated ?? .zero
        known.withLock { $0 = read }
        return read
    }
}

/// Who read in which room lately: whoever turns pages asks for one after the other.
final class RoomEntrances: Sendable {
    private struct Key: Hashable {
        let roomID: RoomID
        let userID: UserID
    }

    private struct Known: Sendable {
        let entrance: RoomEntrance
        /// The room's last one then.
        let event: LogIndex
    }

    /// Of somebody who comes and goes all the time, nothing is kept.
    private static let changesMax = 32
    private let known: Shards<RecentEntries<Key, Known>>

    init(max: Int) {
        let parts = 8
        known = Shards(parts, of: RecentEntries(max: max / parts))
    }

    /// - Parameter event: the last one of the room, which the reader's rows have.
    func find(_ roomID: RoomID, _ userID: UserID, asOf event: LogIndex) -> RoomEntrance? {
        let key = Key(roomID: roomID, userID: userID)
        guard let found = known.withLock(of: key, { $0.find(key) }), found.event == event else {
            return nil
        }
        return found.entrance
    }

    func keep(_ access: RoomAccess, asOf event: LogIndex) {
        guard access.memberships.count <= Self.changesMax,
            access.visible.readable.count <= Self.changesMax
        else { return }
        let key = Key(roomID: access.rows.roomID, userID: access.userID)
        let made = Known(entrance: RoomEntrance(access), event: event)
        known.withLock(of: key) { $0.keep(made, key) }
    }
}
