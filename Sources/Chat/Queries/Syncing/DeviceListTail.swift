import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections

/// A copy of a room's newest key changes or membership changes, read once for the `device_lists` of
/// all members. It has only the last change of each user. Readers who are further behind use the
/// rows.
struct DeviceListTail: Sendable {
    struct Change: Sendable {
        let index: LogIndex
        let user: UserID
        /// The user's new membership. A key change counts as a join, which has the same effect.
        let membership: Membership
    }

    fileprivate static let changesMax = 64

    /// Newest first.
    fileprivate var changes: [Change] = []
    /// The index after which `changes` is complete.
    fileprivate var start = LogIndex.zero
    /// Whether the change at `start` cannot be part of a tail.
    fileprivate var isFull = false

    /// Adds the changes of an older tail that ends where this one begins.
    fileprivate mutating func append(_ older: DeviceListTail) {
        let users = Set(changes.map(\.user))
        changes += older.changes.filter { !users.contains($0.user) }
        (start, isFull) = (older.start, older.isFull)
        guard changes.count > Self.changesMax else { return }
        (start, isFull) = (changes[Self.changesMax].index, true)
        changes.removeLast(changes.count - Self.changesMax)
    }
}

extension DeviceListTail {
    /// Reads the key changes after `lower`, as far as they fit.
    ///
    /// The tail starts at the preceding change, so that it also covers readers whose tokens differ
    /// only because of other rooms.
    fileprivate init(keysIn room: RoomRows, after lower: LogIndex) throws {
        self.init()
        try room.reader.newestDeviceLists(in: room.room) { index, user in
            guard index > lower, changes.count < Self.changesMax else {
                (start, isFull) = (index, index > lower)
                return false
            }
            changes.append(Change(index: index, user: user, membership: .join))
            return true
        }
    }

    /// Reads the membership changes in the same way. They count only in an encrypted room, and end
    /// at an `m.room.encryption` event, because that concerns all members.
    fileprivate init(membersOf room: RoomRows, after lower: LogIndex) throws {
        self.init()
        let reader = room.reader
        guard try reader.state("m.room.encryption", in: room.room) != nil else { return }
        var rowsLeft = Self.changesMax
        try reader.rows(reader.keys.stateLog(room.room.number), reverse: true) { key, row in
            guard let index = key.u64().map({ StreamPosition($0).index }) else { return true }
            guard index > lower, rowsLeft > 0, row.type != "m.room.encryption" else {
                (start, isFull) = (index, index > lower)
                return false
            }
            rowsLeft -= 1
            let user = UserID(trusted: row.stateKey.raw)
            guard row.type == "m.room.member", !changes.contains(where: { $0.user == user }),
                let event = try reader.state(row.type, row.stateKey, in: room.room)?.event
            else { return true }
            let membership = Membership(ofContent: event.clear[...])
            changes.append(Change(index: index, user: user, membership: membership))
            return true
        }
    }
}

extension ReadView {
    /// Returns the changes of a room after `since` that affect `device_lists`. Returns nil if the
    /// tails do not reach back to `since`, or if they have a change after `until`.
    func cachedDeviceListChanges(
        in roomID: RoomID,
        since: LogIndex,
        until: LogIndex
    ) throws -> [DeviceListTail.Change]? {
        let (partition, caches) = (store.partition(of: roomID), service.caches.deviceKeys)
        guard usesRoomTails, !store.withheld.contains(partition),
            let last = service.feed.changeIndexes(of: roomID, in: partition, asOf: until)
        else { return nil }
        let applied = applied(partition)
        func changes(
            _ cache: IndexedCache<RoomID, DeviceListTail>,
            _ lastChange: LogIndex,
            _ read: (RoomRows, _ after: LogIndex) throws -> DeviceListTail
        ) throws -> ArraySlice<DeviceListTail.Change>? {
            guard lastChange > since else { return [] }
            let tail = try cache.value(
                for: roomID,
                asOf: min(applied, lastChange),
                in: self,
                where: { $0.start <= since || $0.isFull }
            ) { outdated in
                guard let room = try rows(of: roomID) else { return nil }
                var tail = try read(room, outdated?.index ?? since)
                if let outdated, !tail.isFull { tail.append(outdated.value) }
                // The rows may contain entries after `applied`.
                let index = max(applied, tail.changes.first?.index ?? .zero)
                return .init(value: tail, index: index, cost: 192 + 80 * tail.changes.count)
            }
            guard let tail, tail.start <= since, tail.changes.first?.index ?? .zero <= until
            else { return nil }
            return tail.changes.prefix { $0.index > since }
        }
        let keys = try changes(caches.keyChanges, last.lastDeviceList) {
            try DeviceListTail(keysIn: $0, after: $1)
        }
        guard let keys else { return nil }
        let members = try changes(caches.memberChanges, last.lastRecipients) {
            try DeviceListTail(membersOf: $0, after: $1)
        }
        return members.map { Array(keys) + $0 }
    }
}
