import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Projections
import Sync
import Synchronization

/// The rows of a room that a sync needs if the room has no new events.
///
/// A receipt or a typing notification wakes every member of the room. With this cache, only the
/// first of their syncs reads the state store.
final class RecentRoom: Sendable {
    private static let receiptsMax = 16

    /// The log index up to which the rows contain all changes of the room.
    let index: LogIndex
    let head: RoomHeadRow
    /// The newest receipts, oldest first.
    private let receipts: [ReceiptRow]
    /// The log index after which `receipts` is complete.
    private let receiptsStart: LogIndex

    /// Reads a room. Returns nil if it does not exist, or if its rows are newer than `index`.
    init?(_ roomID: RoomID, _ reader: StateReader, at index: LogIndex) throws {
        guard let room = try reader.room(roomID), let head = try reader.head(room),
            max(head.lastPosition.index, head.lastReceipt) <= index
        else { return nil }
        var receipts: [ReceiptRow] = []
        var start = LogIndex.zero
        try reader.rows(reader.keys.receiptLog(room.number), reverse: true) { _, row in
            guard receipts.count < Self.receiptsMax else {
                start = row.index
                return false
            }
            receipts.append(row)
            return true
        }
        self.index = index
        self.head = head
        self.receipts = receipts.reversed()
        receiptsStart = start
    }

    /// Returns the receipts that were set after `index`, or nil if some of them are not cached.
    func receipts(since index: LogIndex) -> [Receipt]? {
        index < receiptsStart ? nil : receipts.compactMap { $0.index > index ? $0.receipt : nil }
    }
}

/// A cache of `RecentRoom` values. Each is valid until the change feed reports a change in the room.
final class RecentRoomCache: Sendable {
    private let cache = Mutex(GenerationalCache<RoomID, RecentRoom>(max: 2_048))

    /// Returns the cached room if it contains the changes up to `lastChange`, or else the result of
    /// `read`.
    func room(
        _ roomID: RoomID,
        changedAt lastChange: LogIndex,
        _ read: () throws -> RecentRoom?
    ) rethrows -> RecentRoom? {
        if let known = cache.withLock({ $0.find(roomID) }), lastChange <= known.index {
            return known
        }
        guard let room = try read() else { return nil }
        cache.withLock { $0.keep(room, roomID) }
        return room
    }

    func removeAll() { cache.withLock { $0.removeAll() } }
}

extension ReadView {
    /// Builds the section of a room that has only typing notifications and other users' receipts
    /// since the reader's last sync. Returns nil if more must be read.
    func sectionWithoutEvents(_ request: SectionRequest) throws -> RoomSection? {
        let partition = service.map.partition(of: request.roomID)
        guard case .joined(let member) = request.membership, let since = request.window.since,
            request.isAccountJoined, !request.fullState, !request.filter.filter.wantsEnvelopes,
            !store.withheld.contains(partition),
            let changes = service.feed.changeIndexes(
                of: request.roomID,
                in: partition,
                asOf: request.window.until
            ),
            max(changes.lastEvent, changes.lastDeviceList) <= since
        else { return nil }
        let recent = try service.caches.recentRooms.room(
            request.roomID,
            changedAt: max(changes.lastEvent, changes.lastReceipt)
        ) { try RecentRoom(request.roomID, home(of: request.roomID), at: applied(partition)) }
        guard let recent, recent.head.lastPosition < .after(since), recent.head.lastExpiry <= since,
            let receipts = recent.receipts(since: since),
            let unread = service.caches.unread.unchangedCount(request, member: member, recent)
        else { return nil }
        var section = request.emptySection
        section.ephemeral = request.ephemeral { receipts }
        guard !section.isEmpty || request.isExpected else { return nil }
        let start = StreamPosition.after(since)
        section.previousBatch = PageToken.before(partition, position: start.raw).text
        section.countsThreads = request.filter.filter.unreadThreadNotifications
        section.unread = unread
        section.hasOnlyMessages = true
        return section
    }
}
