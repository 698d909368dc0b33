import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Projections
import Sync

/// Provides initial syncs with the copy of a room's rows that all readers share.
extension ReadView {
    /// Returns the rows from which a section is built. For a joined room that is new to the client,
    /// they include the shared copy. Returns nil if the room does not exist.
    func rows(for request: SectionRequest) throws -> RoomRows? {
        let roomID = request.roomID
        let reader = home(of: roomID)
        // A whole room is too much work for an event loop, whose view fails at the first read.
        guard case .joined = request.membership, request.window.since == nil, usesRoomTails,
            eventLoopBudget == nil, !store.withheld.contains(reader.partition)
        else { return try rows(of: roomID) }
        let cache = service.caches.initialSyncRooms
        let known = cache.find(roomID)
        guard !predatesReplacement else { return try rows(of: roomID) }
        guard let room = try known.room?.room ?? reader.room(roomID) else { return nil }
        var rows = RoomRows(roomID, room, reader, service.renderer)
        let copy: InitialSyncRoom
        if let cached = known.room, isCurrent(cached, in: rows, asOf: request.window.until),
            cached.covers(scope(of: request, cached.head))
        {
            copy = cached
        } else {
            guard let head = try reader.head(room) else { return nil }
            let index = max(applied(reader.partition), head.lastChange)
            let scope = scope(of: request, head)
            // An unreadable event must fail only the syncs that would include it.
            guard
                let made = try? InitialSyncRoom(
                    rows,
                    head,
                    index: index,
                    scope,
                    reusing: known.room
                )
            else { return rows }
            cache.keep(made, roomID, epoch: known.epoch)
            copy = made
        }
        if let receipts = known.receipts, receipts.isValid(at: copy.head) {
            rows.copiedReceipts = receipts
        } else if copy.head.lastReceipt > .zero {
            let receipts = try InitialReceipts(rows, copy.head)
            cache.keep(receipts, roomID, epoch: known.epoch)
            rows.copiedReceipts = receipts
        }
        rows.copy = copy
        return rows
    }

    /// Returns whether the change feed shows that the room has not changed since it was copied.
    private func isCurrent(_ copy: InitialSyncRoom, in rows: RoomRows, asOf until: LogIndex) -> Bool
    {
        // The copy may come from a newer view, whose changes this view does not contain.
        guard copy.head.lastChange <= until,
            let changes = service.feed.changeIndexes(
                of: rows.roomID,
                in: rows.reader.partition,
                asOf: until
            )
        else { return false }
        return max(changes.lastEvent, changes.lastReceipt) <= copy.index
    }

    private func scope(of request: SectionRequest, _ head: RoomHeadRow) -> InitialSyncRoom.Scope {
        let (filter, user) = (request.filter.filter, request.requester.userID)
        return InitialSyncRoom.Scope(
            events: filter.timeline.limit ?? settings.firstTimelineEvents,
            wantsAllMembers: request.filter.required?
                .names("m.room.member", RequiredState.any, by: user) ?? !filter.lazyLoadMembers,
            head
        )
    }
}
