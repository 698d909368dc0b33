package import ChangeFeeds
import Homeserver
import MatrixModel
import Platform
package import Primitives
import Projections
import Synchronization

/// The schedule by which a node indexes its rooms. It examines the rooms in the change feed.
///
/// A block is written as soon as its events exist. A partial block is written only after its room
/// has been quiet, because each further event would make it necessary to write the block again.
///
/// `@unchecked Sendable`: the properties without a lock are used only by the thread that calls
/// `work`.
package final class SearchIndexWriter: @unchecked Sendable {
    /// The changes that `work` has not collected yet.
    private struct Inbox {
        var eventCounts: [RoomID: Int] = [:]
        var removals: Set<RoomID> = []
        /// The partitions in which any room may have changed.
        var partitions: Set<PartitionID> = []
        /// The number of collected rooms and partitions that are unfinished.
        var collected = 0

        var pending: Int { max(collected, eventCounts.count + partitions.count) }
    }

    private struct PendingRoom {
        /// The number of events since the room was last examined.
        var events = 0
        var quietAt: MonotonicTime
        var isBehind = false

        var isUrgent: Bool { isBehind || events >= SearchBlock.eventsMax }
    }

    /// The processor time after which the next room gets its turn.
    private static let turnNanoseconds: UInt64 = 50_000_000
    /// The processor time that one round may spend on rooms with only a few new events.
    private static let quietRoomsNanoseconds: UInt64 = 50_000_000
    private static let retryMilliseconds: UInt64 = 5_000

    private let service: ReadService
    private let quietMilliseconds: UInt64
    private let inbox = Mutex(Inbox())
    private var rooms: [RoomID: PendingRoom] = [:]
    /// The pending rooms whose blocks may contain redacted, expired or erased text.
    private var removals: Set<RoomID> = []
    private var partitions: Set<PartitionID> = []

    /// Creates a writer that has no index yet.
    package init(_ service: ReadService, feed: ChangeFeed, quietMilliseconds: UInt64) {
        self.service = service
        self.quietMilliseconds = quietMilliseconds
        use(nil)
        feed.observeAll { [weak self] in self?.note($0) }
    }

    /// The number of rooms that wait to be indexed. It is zero only if the index is complete.
    package var pendingRooms: Int {
        max(index?.failure == nil ? 0 : 1, inbox.withLock { $0.pending })
    }

    /// The index that searches use and `work` writes.
    package var index: SearchIndex? { service.searchIndex.withLock { $0 } }

    /// Replaces the index, and schedules a comparison of all rooms with the new one.
    package func use(_ index: SearchIndex?) {
        inbox.withLock { $0.partitions.formUnion(service.map.all) }
        service.searchIndex.withLock { $0 = index }
    }

    private func note(_ changes: [Change]) {
        inbox.withLock { inbox in
            for change in changes {
                switch change {
                case .room(let roomID, _), .redaction(let roomID, _):
                    inbox.eventCounts[roomID, default: 0] += 1
                    if case .redaction = change { inbox.removals.insert(roomID) }
                case .keysDestroyed: inbox.partitions.formUnion(service.map.all)
                case .partitionReplaced(let partition) where service.map.all.contains(partition):
                    inbox.partitions.insert(partition)
                default: break
                }
            }
        }
    }

    /// Gives each room that is due one turn.
    ///
    /// - Parameter onlyRemovals: Whether to skip the rooms that have only gained text.
    /// - Returns: True if the next round should follow at once, and false if it can wait a second.
    /// - Throws: `SearchIndex.Failure` if the index must be discarded.
    package func work(
        now: MonotonicTime,
        onlyRemovals: Bool = false,
        isStopped: () -> Bool = { false }
    ) throws -> Bool {
        guard let index else { return false }
        if let failure = index.failure { throw failure }
        try collect(index, now: now)
        let due = rooms.filter { !onlyRemovals || removals.contains($0.key) }
            .filter { $0.value.isUrgent || $0.value.quietAt <= now }
            .sorted { $0.value.quietAt < $1.value.quietAt }
        var quietRoomsSpent: UInt64 = 0
        for (roomID, room) in due where !isStopped() {
            guard room.isUrgent || quietRoomsSpent < Self.quietRoomsNanoseconds else { continue }
            let start = threadNanoseconds()
            rooms[roomID] = try takeTurn(roomID, room, index, now: now, start: start)
            if rooms[roomID] == nil { removals.remove(roomID) }
            if !room.isUrgent { quietRoomsSpent += threadNanoseconds() - start }
        }
        inbox.withLock { $0.collected = rooms.count + partitions.count }
        return due.contains { rooms[$0.key]?.isBehind == true }
    }

    /// Moves the contents of the inbox to `rooms`.
    private func collect(_ index: SearchIndex, now: MonotonicTime) throws {
        let new = inbox.withLock { inbox in
            defer { inbox = Inbox(collected: inbox.pending) }
            return inbox
        }
        let quietAt = now.adding(milliseconds: quietMilliseconds)
        for (roomID, count) in new.eventCounts {
            rooms[roomID, default: PendingRoom(quietAt: now)].events += count
            rooms[roomID]?.quietAt = quietAt
        }
        removals.formUnion(new.removals)
        partitions.formUnion(new.partitions)
        for partition in partitions {
            // A partition that is out of service is tried again in the next round.
            let reader = service.view().reader(partition)
            guard var found = try? reader.named(reader.keys.rooms, as: RoomID.self).map(\.name)
            else { continue }
            let prefix = SearchIndexKeys.progress(in: partition)
            try index.snapshot().scan(prefix: prefix) { key, _ in
                found.append(RoomID(trusted: String(decoding: key[prefix.count...], as: UTF8.self)))
            }
            for roomID in found { rooms[roomID] = PendingRoom(quietAt: now, isBehind: true) }
            removals.formUnion(found)
            partitions.remove(partition)
        }
    }

    /// Indexes one room for a limited time. Returns nil if the room's index is complete.
    private func takeTurn(
        _ roomID: RoomID,
        _ room: PendingRoom,
        _ index: SearchIndex,
        now: MonotonicTime,
        start: UInt64
    ) throws -> PendingRoom? {
        let isQuiet = room.quietAt <= now
        do {
            repeat {
                switch try RoomIndexer.step(
                    roomID,
                    in: service.view(),
                    index,
                    writesPartial: isQuiet
                ) {
                case .complete: return nil
                case .partial: return PendingRoom(quietAt: room.quietAt)
                case .unfinished: break
                }
            } while threadNanoseconds() - start < Self.turnNanoseconds
            return PendingRoom(quietAt: room.quietAt, isBehind: true)
        } catch  where !(error is SearchIndex.Failure) {
            // A key has not reached this node yet, or the partition is out of service.
            return PendingRoom(quietAt: now.adding(milliseconds: Self.retryMilliseconds))
        }
    }
}
