import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import Synchronization

/// A cache of the room attributes by which sliding sync lists are sorted and filtered, shared by
/// all members. An entry is valid until the change feed reports activity in its room.
final class RoomSortKeyCache: Sendable {
    struct RoomAttributes: Sendable {
        /// The `type` of the create event, such as `m.space`.
        let type: ByteString?
        let isEncrypted: Bool
    }

    private struct RoomSortKey: Sendable {
        /// The log index of the room's partition at which the entry was read.
        let index: LogIndex
        /// The time of the room's last event.
        let activeAt: WallTime
        var attributes: RoomAttributes?
    }

    private let cache: Mutex<GenerationalCache<RoomID, RoomSortKey>>

    init(max: Int) { cache = Mutex(GenerationalCache(max: max)) }

    func removeAll() { cache.withLock { $0.removeAll() } }

    func activeAt(_ rows: RoomRows, before end: StreamPosition = .end) throws -> WallTime {
        var time: WallTime?
        try rows.timeline(from: .zero, to: end, reverse: true) {
            time = $0.header?.receivedAt
            return time == nil
        }
        return time ?? .zero
    }

    private func attributes(_ rows: RoomRows) throws -> RoomAttributes {
        let content = try rows.currentState("m.room.create").flatMap {
            try? JSONDocument(parsing: $0.content).root
        }
        // No filter matches an over-long type, so the cache only needs to keep it over-long.
        let type = content?["type"]?.string?.utf8.prefix(identifierBytesMax + 1)
        return RoomAttributes(
            type: type.map { ByteString(String(decoding: $0, as: UTF8.self)) },
            isEncrypted: try rows.reader.state("m.room.encryption", in: rows.room) != nil
        )
    }

    /// The sort keys of one user's rooms for the duration of one response.
    final class SortKeyLookup {
        private let view: ReadView
        private let listening: FeedListenResult
        private let user: UserID
        private let memberships: [RoomMembership]
        private let deferred: Set<PartitionID>
        /// Indexed like `memberships`, and loaded on first use.
        private var sortKeys: [RoomSortKey?]?

        init(
            _ view: ReadView,
            _ listening: FeedListenResult,
            user: UserID,
            _ memberships: [RoomMembership],
            deferred: Set<PartitionID>
        ) {
            self.view = view
            self.listening = listening
            self.user = user
            self.memberships = memberships
            self.deferred = deferred
        }

        /// Returns the time of the room's last event, or of the user's member event if the user is
        /// not joined.
        func activeAt(_ number: Int) throws -> WallTime {
            let entry = memberships[number]
            switch entry.membership {
            case .join: return try sortKey(number)?.activeAt ?? .zero
            case .invite, .knock:
                let row = try view.home(of: user).membership(user, entry.roomID)
                return row?.strippedState.map(\.receivedAt).max() ?? .zero
            case .leave, .ban:
                guard let rows = try rows(number) else { return .zero }
                let end = StreamPosition(entry.position).next
                return try view.service.caches.sortKeys.activeAt(rows, before: end)
            }
        }

        func attributes(_ number: Int) throws -> RoomAttributes {
            if let known = try sortKey(number)?.attributes { return known }
            guard let rows = try rows(number) else {
                return RoomAttributes(type: nil, isEncrypted: false)
            }
            let attributes = try view.service.caches.sortKeys.attributes(rows)
            if var sortKey = try sortKey(number) {
                sortKey.attributes = attributes
                keep(sortKey, number)
            }
            return attributes
        }

        /// Returns nil if the room cannot be read at present.
        private func rows(_ number: Int) throws -> RoomRows? {
            let entry = memberships[number]
            guard !deferred.contains(entry.partition) else { return nil }
            do {
                return try view.rows(of: entry.roomID)
            } catch let failure as ReadFailure {
                throw PartitionDeferred(partition: entry.partition, cause: failure)
            }
        }

        private func sortKey(_ number: Int) throws -> RoomSortKey? {
            if sortKeys == nil { sortKeys = known() }
            if let known = sortKeys?[number] { return known }
            guard let rows = try rows(number) else { return nil }
            let partition = memberships[number].partition
            let sortKey = RoomSortKey(
                index: min(view.applied(partition), listening.bound(partition)),
                activeAt: try view.service.caches.sortKeys.activeAt(rows)
            )
            keep(sortKey, number)
            return sortKey
        }

        private func keep(_ sortKey: RoomSortKey, _ number: Int) {
            sortKeys?[number] = sortKey
            view.service.caches.sortKeys.cache.withLock {
                $0.keep(sortKey, memberships[number].roomID)
            }
        }

        /// Returns the cached entries of the rooms that have had no activity since.
        private func known() -> [RoomSortKey?] {
            var sortKeys = view.service.caches.sortKeys.cache.withLock { cache in
                memberships.map { cache.find($0.roomID) }
            }
            let numbers = sortKeys.indices.filter { sortKeys[$0] != nil }
            let activities = view.service.feed.activity(
                of: numbers.map {
                    (memberships[$0].roomID, memberships[$0].partition, sortKeys[$0]!.index)
                }
            )
            for (number, activity) in zip(numbers, activities) where activity != .quiet {
                sortKeys[number] = nil
            }
            return sortKeys
        }
    }
}
