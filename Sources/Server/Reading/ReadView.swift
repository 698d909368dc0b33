import ChangeFeeds
import Homeserver
import Keyspace
package import MatrixModel
import MatrixRules
import Primitives
import Projections

/// One look at this node's rows, with what opens them. What an endpoint reads, it reads from here:
/// `ReadService.latest` makes one, after the read barrier.
package struct ReadView: Sendable {
    let service: ReadService
    let store: StoreView
    /// Limits the unread counts of a request that covers all of one user's rooms.
    var unreadPool: UnreadBudget.Pool?

    var settings: ReadSettings { service.settings }
    var opener: EventOpener { service.renderer.opener }
    var served: [PartitionID] { store.served }

    func reader(_ partition: PartitionID) -> StateReader { store.reader(partition) }
    func home(of id: some ByteStringRepresentable) -> StateReader { store.home(of: id) }
    func applied(_ partition: PartitionID) -> LogIndex { store.applied(partition) }

    func now() -> WallTime { service.now() }

    func answering<Answer>(_ body: () throws -> Answer) throws(MatrixError) -> Answer {
        try service.answering(body)
    }

    // MARK: Rooms

    func rows(of roomID: RoomID) throws -> RoomRows? {
        let reader = home(of: roomID)
        guard let room = try reader.room(roomID) else { return nil }
        return RoomRows(roomID, room, reader, service.renderer)
    }

    /// The room as the requester may see it. Whoever may not enter learns no more than that: an
    /// unknown room gives the same answer.
    func access(_ roomID: RoomID, _ requester: Requester) throws -> RoomAccess {
        let refusal = MatrixError.forbidden(
            "You are not a member of this room, and its history is not public"
        )
        guard let access = try look(into: roomID, as: requester.userID), access.visible.mayEnter
        else {
            throw refusal
        }
        if try isForgotten(access) { throw refusal }
        return access
    }

    /// What somebody may see of a room, if anything; nil where there is no such room.
    func look(into roomID: RoomID, as userID: UserID) throws -> RoomAccess? {
        let reader = home(of: roomID)
        let applied = applied(reader.partition)
        // What is out of service is not served from memory either.
        let standing =
            store.withheld.contains(reader.partition)
            ? nil : service.feed.standing(of: roomID, in: reader.partition, asOf: applied)
        // An event that this view may lack says nothing of it.
        let event = standing.flatMap { $0.lastEvent <= applied ? $0.lastEvent : nil }
        if let standing, let event,
            let known = service.entrances.find(roomID, userID, asOf: event),
            // The first row that is read: all others are of the same moment, and nothing was said until then.
            let head = try reader.head(known.room), head.lastPosition.index <= event
        {
            let rows = RoomRows(roomID, known.room, reader, service.renderer)
            return RoomAccess(rows, userID: userID, known, standing: standing)
        }
        guard let rows = try rows(of: roomID) else { return nil }
        let access = try RoomAccess(rows, userID: userID, standing: standing)
        if let event { service.entrances.keep(access, asOf: event) }
        return access
    }

    /// Whether the reader gave up what they could see of a room they are not in.
    func isForgotten(_ access: RoomAccess) throws -> Bool {
        guard !access.isJoined, access.visible.visibility != .worldReadable else { return false }
        let own = try home(of: access.userID).membership(access.userID, access.rows.roomID)
        return own?.isForgotten == true
    }

    /// Up to where a room's timeline is shown: what this view surely holds.
    func end(of rows: RoomRows) -> StreamPosition {
        StreamPosition.after(applied(rows.reader.partition))
    }
}

/// Who asks.
package struct Requester: Sendable, Hashable {
    package let userID: UserID
    package let deviceID: DeviceID
    package init(userID: UserID, deviceID: DeviceID) {
        self.userID = userID
        self.deviceID = deviceID
    }
}
