import ChangeFeeds
import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections

/// A consistent view of this node's rows, with the means to decrypt them. Endpoints read through a
/// view, which `ReadService.latest` creates after the read barrier.
package struct ReadView: Sendable {
    let service: ReadService
    var store: StoreView
    /// The value of `ChangeFeed.replacementCount` before `store` was opened.
    let replacementCount: UInt64
    /// Limits the unread counts of a request that covers all of one user's rooms.
    var unreadPool: UnreadBudget.Pool?
    /// Limits the work of a sync pass that runs on an event loop.
    var eventLoopBudget: EventLoopBudget?
    /// Limits the memory of a sync response.
    var syncMemory: SyncMemory.Reservation?
    /// False for `ReadService.syncFromRows` and `withoutCaches`.
    var usesRoomTails = true

    var settings: ReadSettings { service.settings }
    var decryptor: EventDecryptor { service.renderer.decryptor }
    var served: [PartitionID] { store.served }

    /// Whether a partition has been replaced since this view was opened. Values from such a view must
    /// not be cached. Check this after reading a cache's epoch, which covers later replacements.
    var predatesReplacement: Bool { replacementCount != service.feed.replacementCount }

    func reader(_ partition: PartitionID) -> StateReader { store.reader(partition) }
    func home(of id: some ByteStringRepresentable) -> StateReader { store.home(of: id) }
    func applied(_ partition: PartitionID) -> LogIndex { store.applied(partition) }

    func now() -> WallTime { service.now() }

    func mappingErrors<Value>(_ body: () throws -> Value) throws(MatrixError) -> Value {
        try service.mappingErrors(body)
    }

    // MARK: Rooms

    func rows(of roomID: RoomID) throws -> RoomRows? {
        let reader = home(of: roomID)
        guard let room = try reader.room(roomID) else { return nil }
        return RoomRows(roomID, room, reader, service.renderer)
    }

    /// Returns the requester's access to a room. An inaccessible room and an unknown room produce
    /// the same error, so the error does not reveal whether the room exists.
    func access(_ roomID: RoomID, _ requester: Requester) throws -> RoomAccess {
        guard let access = try roomAccess(to: roomID, as: requester.userID), access.visible.mayEnter
        else {
            throw MatrixError.forbidden(
                "You are not a member of this room, and its history is not public"
            )
        }
        return access
    }

    /// Returns what a user may see of a room, which may be nothing. Returns nil if the room does
    /// not exist.
    func roomAccess(to roomID: RoomID, as userID: UserID) throws -> RoomAccess? {
        let reader = home(of: roomID)
        let applied = applied(reader.partition)
        // A partition that is out of service is not served from caches either.
        let changeIndexes =
            store.withheld.contains(reader.partition)
            ? nil : service.feed.changeIndexes(of: roomID, in: reader.partition, asOf: applied)
        // An event that this view may not contain cannot be used to validate the cache.
        let event = changeIndexes.flatMap { $0.lastEvent <= applied ? $0.lastEvent : nil }
        if let changeIndexes, let event,
            let known = service.roomAccessCache.find(roomID, userID, asOf: event),
            // This is the first row that is read. All later reads use the same snapshot, in which
            // the room has no newer event.
            let head = try reader.head(known.room), head.lastPosition.index <= event
        {
            let rows = RoomRows(roomID, known.room, reader, service.renderer)
            return RoomAccess(rows, userID: userID, known, changeIndexes: changeIndexes)
        }
        guard let rows = try rows(of: roomID) else { return nil }
        let access = try RoomAccess(rows, userID: userID, in: self, changeIndexes: changeIndexes)
        if let event { service.roomAccessCache.keep(access, asOf: event) }
        return access
    }

    /// Returns the end of the timeline that may be shown, which is what this view is guaranteed to
    /// contain.
    func end(of rows: RoomRows) -> StreamPosition {
        StreamPosition.after(applied(rows.reader.partition))
    }
}

/// The authenticated user and device of a request.
package struct Requester: Sendable, Hashable {
    package let userID: UserID
    package let deviceID: DeviceID
    package init(userID: UserID, deviceID: DeviceID) {
        self.userID = userID
        self.deviceID = deviceID
    }
}
