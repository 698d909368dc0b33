import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Projections
import Sync

/// A cache of the tails of recently active rooms, bounded by bytes. A tail is valid until the change
/// feed reports a change in its room. The next reader then adds that change for all others.
final class RoomTailCache: Sendable {
    private struct Shard: Sendable {
        var tails: CostBoundedCache<RoomID, RoomTail>
        /// The number of calls of `removeAll`. A tail that was begun before one is not cached.
        var epoch = 0
    }

    private let shards: Shards<Shard>
    /// The locks under which tails are read, so that concurrent syncs read a change only once.
    private let readLocks = Shards(256, of: ())

    init(bytes: Int) {
        // A shard refuses values above a quarter of its size, so a small cache has fewer shards.
        let count = max(1, min(16, bytes >> 22))
        shards = Shards(count, of: Shard(tails: CostBoundedCache(max: bytes / count)))
    }

    /// Returns a tail that contains the changes up to `lastChange`, and that reaches back to `since`
    /// if possible. Returns nil if the room does not exist or `view` is older than the cached tail.
    fileprivate func tail(
        of roomID: RoomID,
        since: LogIndex,
        lastChange: LogIndex,
        in view: ReadView
    ) throws -> RoomTail? {
        func suffices(_ tail: RoomTail) -> Bool { lastChange <= tail.index && tail.reaches(since) }
        let (cached, epoch) = shards.withLock(of: roomID) { ($0.tails.find(roomID), $0.epoch) }
        if let cached, suffices(cached) { return cached }
        // A view that must not block fails here, before it could wait for the lock.
        let reader = view.home(of: roomID)
        guard let room = try cached?.room ?? reader.room(roomID), let head = try reader.head(room)
        else { return nil }
        return try readLocks.withLock(of: roomID) { _ -> RoomTail? in
            let previous = shards.withLock(of: roomID) { $0.tails.find(roomID) }
            if let previous, suffices(previous) { return previous }
            if let previous, previous.head.lastChange > head.lastChange { return nil }
            let rows = RoomRows(roomID, room, reader, view.service.renderer)
            let tail = try RoomTail(rows, head, since: since, reusing: previous, in: view)
            let members = Int(head.counts.joined)
            view.service.feed.recordMembers(
                members,
                of: roomID,
                in: reader.partition,
                asOf: tail.index
            )
            shards.withLock(of: roomID) {
                if $0.epoch == epoch { $0.tails.keep(tail, roomID, cost: tail.cost) }
            }
            return tail
        }
    }

    func removeAll() {
        shards.forEach {
            $0.tails.removeAll()
            $0.epoch += 1
        }
    }
}

/// A room's section that was built from the room's tail. If the window has events or receipts,
/// it implies that the reader is a member.
struct CachedSection {
    /// Nil if there is nothing to send.
    let section: RoomSection?
    let receipts: ReceiptTail
    /// Whether the window has no change that can affect `device_lists`.
    let hasOnlyMessages: Bool
}

extension ReadView {
    /// Builds a section without account data from the room's tail. Returns nil unless the tail
    /// covers the window and the reader has been a member since before the window.
    func cachedSection(_ request: SectionRequest) throws -> CachedSection? {
        let (roomID, until) = (request.roomID, request.window.until)
        guard usesRoomTails, case .joined(let account) = request.membership,
            let since = request.window.since, since <= until, !request.fullState,
            !request.filter.filter.wantsEnvelopes
        else { return nil }
        let range = StreamPosition.after(since)..<StreamPosition.after(until)
        let reader = home(of: roomID)
        guard account < range.lowerBound.raw, !store.withheld.contains(reader.partition),
            let changes = service.feed.changeIndexes(of: roomID, in: reader.partition, asOf: until),
            // An unreadable event must fail only the syncs that would include it.
            let tail = try? service.caches.tails.tail(
                of: roomID,
                since: since,
                lastChange: min(until, max(changes.lastEvent, changes.lastReceipt)),
                in: self
            ),
            tail.start <= range.lowerBound, tail.head.lastExpiry <= until
        else { return nil }
        // Only device lists have changed, so the reader's unread counts are not needed.
        if tail.head.lastChange <= since, !request.isWanted {
            return CachedSection(section: nil, receipts: tail.receipts, hasOnlyMessages: false)
        }
        try eventLoopBudget?.spend(tail.work(in: range, filter: request.filter.filter))
        let rows = RoomRows(roomID, tail.room, reader, service.renderer)
        let counter = service.caches.unread
        guard let unread = try counter.count(request, in: rows, range, tail, pool: unreadPool)
        else { return nil }
        var section = try SectionBuilder(
            request: request,
            view: self,
            rows: rows,
            access: nil,
            tail: tail,
            range: range,
            stateEnd: nil,
            lastRelated: tail.head.lastRelated
        ).joinedSection(tail.head)
        section?.unread = unread
        if section != nil { service.counters.countSection(.cache) }
        let changesDevices = tail.stateEvents(in: range).contains {
            $0.event.type == "m.room.member" || $0.event.type == "m.room.encryption"
        }
        return CachedSection(
            section: section,
            receipts: tail.receipts,
            hasOnlyMessages: !changesDevices && changes.lastDeviceList <= since
        )
    }
}
