import Configuration
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import Synchronization

/// A counter of a user's unread notifications in a room, according to the user's push rules. Counts
/// are computed at read time and are not stored.
///
/// Results are cached per user and room while the rules, receipts and power levels are unchanged,
/// so a sync evaluates only new events. A node that has just started gets the same counts, except
/// for events more than `rowsMax` back.
final class UnreadCounter: Sendable {
    private struct Key: Hashable {
        let userID: UserID
        let roomID: RoomID
    }

    private struct Entry {
        /// The version of the user's notification preferences that this count used.
        let preferences: LogIndex
        /// The user's receipts that this count used.
        var receipts: ReadPositions
        /// The log index of the last change to any receipt in the room.
        var lastReceipt: LogIndex
        /// The position of the power levels that this count used.
        let power: UInt64
        /// The position of the user's last join. Earlier events count as read.
        let lastJoin: UInt64
        /// The position of the member event for which `lastJoin` was computed.
        var member: UInt64
        /// The positions that the user has read, by receipt or implicitly by sending an event.
        var read: ReadPositions
        /// Events below this position are counted.
        var end: StreamPosition
        var counted: UnreadChunks
        /// The room's `expiredEnd` at the last full count.
        let expiredEnd: StreamPosition

        /// Returns whether the count may include messages that have expired since.
        func includesExpired(before end: StreamPosition) -> Bool {
            end != expiredEnd && end > StreamPosition(read.floor).next
        }

        /// Applies new receipts by recounting their threads from the new read positions. Returns
        /// false if a full recount is needed, because an unthreaded receipt changed or a receipt
        /// moved backwards.
        mutating func take(
            _ receipts: ReadPositions,
            _ count: (
                _ read: ReadPositions, _ threads: Set<ByteString>,
                _ from: StreamPosition, _ to: StreamPosition
            ) throws -> UnreadScan.Found
        ) throws -> Bool {
            guard self.receipts != receipts else { return true }
            guard let threads = receipts.threadsRead(since: self.receipts) else { return false }
            self.receipts = receipts
            for thread in threads { read.read(to: receipts[thread], thread: thread) }
            counted.clear(threads)
            let start = threads.map { max(read[$0], read.everything) }.min() ?? 0
            try counted.add(from: StreamPosition(start).next) {
                try count(read, threads, $0, $1).counts
            }
            return true
        }

        /// Returns whether a read position is implied by one of the user's own events that has now
        /// been redacted.
        func dependsOn(_ redacted: [StreamPosition]) -> Bool {
            redacted.contains { position in
                (["main"] + read.threads.keys.map { ByteString($0) }).contains {
                    read[$0] == position.raw && receipts[$0] != position.raw
                }
            }
        }
    }

    private struct RoomKey: Hashable {
        let partition: UInt16
        let room: UInt64
        let last: UInt64
        let expiredEnd: UInt64

        init(_ rows: RoomRows, _ head: RoomHeadRow) {
            partition = rows.reader.partition.raw
            room = rows.room.number
            last = head.lastPosition.raw
            expiredEnd = head.expiredEnd.raw
        }
    }

    /// The room context for push rules, shared by all members.
    struct Room: Sendable {
        let push: PushRoom
        /// The position of the power levels event, or zero if there is none.
        let power: UInt64
        /// The position before which all messages have expired.
        let expiredEnd: StreamPosition
    }

    private let rowsMax: Int
    private static var parts: Int { 16 }
    private let entries: Shards<GenerationalCache<Key, Entry>>
    let events: PushEventCache
    private let rooms: Mutex<CostBoundedCache<RoomKey, Room>>
    private let shared: Shards<CostBoundedCache<RoomKey, DefaultRuleNotifications>>

    init(_ settings: ReadSettings) {
        rowsMax = settings.unreadRowsMax
        let entriesMax = settings.caches.entries(for: .unreadCounts, bytesEach: 256)
        entries = Shards(Self.parts, of: GenerationalCache(max: entriesMax / Self.parts))
        // A smaller shard would refuse the results for a room with many unread events.
        let shardBytes = max(
            1 << 20,
            settings.caches.bytes(for: .defaultNotifications) / Self.parts
        )
        shared = Shards(Self.parts, of: CostBoundedCache(max: shardBytes))
        events = PushEventCache(bytes: settings.pushCacheBytes(for: .pushEvents))
        rooms = Mutex(CostBoundedCache(max: settings.pushCacheBytes(for: .pushRooms)))
    }

    func removeAll() {
        entries.forEach { $0.removeAll() }
        events.removeAll()
        rooms.withLock { $0.removeAll() }
        shared.forEach { $0.removeAll() }
    }

    /// Returns a user's unread counts in a room, continuing from the cached count if possible.
    ///
    /// - Parameter lastReceipt: The log index of the last change to any receipt in the room.
    /// - Parameter member: The position of the user's current member event, or zero if there is
    ///   none.
    /// - Parameter end: The exclusive end of the events to count.
    /// - Parameter tail: The room's cached newest events, if available.
    /// - Parameter pool: The work that remains for the whole request, if the request has a limit.
    func count(
        for userID: UserID,
        _ preferences: AccountCache.NotificationPreferences,
        in rows: RoomRows,
        _ room: Room,
        lastReceipt: LogIndex,
        member: UInt64,
        end: StreamPosition,
        tail: RoomTail.View? = nil,
        pool: UnreadBudget.Pool?
    ) throws -> UnreadCounts {
        let key = Key(userID: userID, roomID: rows.roomID)
        let known = entries.withLock(of: key) { $0.find(key) }
        let receipts =
            try known?.lastReceipt == lastReceipt
            ? known?.receipts ?? receipts(of: userID, in: rows) : receipts(of: userID, in: rows)
        let budget = UnreadBudget(drawingOn: pool)
        func scan(
            _ read: ReadPositions,
            after counted: UnreadScan.Counted? = nil,
            in threads: Set<ByteString>? = nil
        ) -> UnreadScan {
            UnreadScan(
                for: userID,
                preferences,
                in: rows,
                room.push,
                events,
                read: read,
                after: counted,
                in: threads,
                rowsMax: rowsMax,
                budget: budget
            )
        }
        // A display name change is also a member event, but it does not change the last join.
        let lastJoin =
            try known?.member == member ? known?.lastJoin ?? 0 : self.lastJoin(of: userID, in: rows)
        if var entry = known, entry.preferences == preferences.version, entry.power == room.power,
            entry.lastJoin == lastJoin, entry.end <= end,
            !entry.includesExpired(before: room.expiredEnd),
            try entry.take(receipts, { try scan($0, in: $1).count(from: $2, to: $3) })
        {
            entry.member = member
            entry.lastReceipt = lastReceipt
            let counted = UnreadScan.Counted(floor: entry.read.floor, end: entry.end)
            let rest = scan(entry.read, after: counted)
            let found =
                if let events = tail?.events(from: entry.end, to: end) {
                    try rest.count(events)
                } else {
                    try rest.count(from: entry.end, to: end)
                }
            if !entry.dependsOn(found.redacted) {
                entry.counted.clear(found.postedThreads)
                entry.read = found.read
                try entry.counted.recount(found.redacted) {
                    try scan(found.read).count(from: $0, to: $1).counts
                }
                entry.counted.add(found.chunks)
                entry.end = end
                if !budget.wasCutShort { keep(entry, key) }
                return entry.counted.counts
            }
        }
        var read = receipts
        read.everything = Swift.max(receipts.everything, lastJoin)
        let start = StreamPosition(read.floor).next
        let found = try scan(read).count(from: start, to: end)
        var chunks = UnreadChunks()
        chunks.add(found.chunks)
        let entry = Entry(
            preferences: preferences.version,
            receipts: receipts,
            lastReceipt: lastReceipt,
            power: room.power,
            lastJoin: lastJoin,
            member: member,
            read: found.read,
            end: end,
            counted: chunks,
            expiredEnd: room.expiredEnd
        )
        if !budget.wasCutShort { keep(entry, key) }
        return chunks.counts
    }

    /// Returns the counts for a whole room that a member has not counted before. It uses the shared
    /// results for the default rules if they are sufficient.
    func count(
        for userID: UserID,
        _ preferences: AccountCache.NotificationPreferences,
        in rows: RoomRows,
        _ room: Room,
        _ head: RoomHeadRow,
        _ memberships: [VisibilityTimeline.Change<Membership>],
        end: StreamPosition,
        pool: UnreadBudget.Pool?
    ) throws -> UnreadCounts {
        let member = memberships.last?.position ?? 0
        let key = Key(userID: userID, roomID: rows.roomID)
        func countAlone() throws -> UnreadCounts {
            try count(
                for: userID,
                preferences,
                in: rows,
                room,
                lastReceipt: head.lastReceipt,
                member: member,
                end: end,
                pool: pool
            )
        }
        guard preferences.areDefaults, preferences.ignored.isEmpty,
            entries.withLock(of: key, { $0.find(key) }) == nil
        else { return try countAlone() }
        let receipts =
            head.lastReceipt == .zero
            ? ReadPositions(everything: 0) : try receipts(of: userID, in: rows)
        let lastJoin = Self.lastJoin(memberships)
        var read = receipts
        read.everything = Swift.max(receipts.everything, lastJoin)
        let notifications = try defaultRuleNotifications(
            of: rows,
            room,
            head,
            from: StreamPosition(read.floor).next,
            pool
        )
        guard let found = notifications.chunks(for: userID, having: read) else {
            return try countAlone()
        }
        var chunks = UnreadChunks()
        chunks.add(found)
        let entry = Entry(
            preferences: preferences.version,
            receipts: receipts,
            lastReceipt: head.lastReceipt,
            power: room.power,
            lastJoin: lastJoin,
            member: member,
            read: read,
            end: end,
            counted: chunks,
            expiredEnd: room.expiredEnd
        )
        keep(entry, key)
        return chunks.counts
    }

    private func defaultRuleNotifications(
        of rows: RoomRows,
        _ room: Room,
        _ head: RoomHeadRow,
        from start: StreamPosition,
        _ pool: UnreadBudget.Pool?
    ) throws -> DefaultRuleNotifications {
        let key = RoomKey(rows, head)
        let known = shared.withLock(of: key) { $0.find(key) }
        if let known, known.start <= start || known.isFull || known.reachesAll { return known }
        let made = try DefaultRuleNotifications(
            from: start,
            to: head.lastPosition.next,
            in: rows,
            room.push,
            events,
            // The range grows geometrically, because each later user may have read less than the
            // previous one.
            rowsMin: known.map { $0.rowCount * 2 } ?? 0,
            rowsMax: rowsMax,
            budget: UnreadBudget(drawingOn: pool)
        )
        shared.withLock(of: key) { $0.keep(made, key, cost: made.cost) }
        return made
    }

    /// Returns how far a user has read a room, according to their receipts and to the events that
    /// they had sent when the room was last counted.
    func readPositions(of userID: UserID, in rows: RoomRows) throws -> ReadPositions {
        let key = Key(userID: userID, roomID: rows.roomID)
        let known = entries.withLock(of: key) { $0.find(key) }
        return try receipts(of: userID, in: rows, addedTo: known?.read)
    }

    /// Returns the counts after a range that contains only messages and is in the room tail.
    /// Returns nil if more information is needed.
    ///
    /// - Parameter lastReceipt: An index after which no receipt of the room has changed, or nil if
    ///   it is unknown. No receipt has changed since the start of the range either.
    /// - Parameter shared: The first event of the range, and the range's notifications under the
    ///   default rules. The reader must not be a sender or be mentioned.
    func count(
        for userID: UserID,
        _ preferences: AccountCache.NotificationPreferences,
        _ follower: RoomTail.Follower,
        in range: Range<StreamPosition>,
        _ tail: RoomTail.View,
        lastReceipt: LogIndex?,
        shared: (from: StreamPosition, unread: [UnreadChunks.UnreadChunk])?
    ) throws -> UnreadCounts? {
        let key = Key(userID: userID, roomID: tail.rows.roomID)
        // Activity in other rooms may have advanced the range since this room was last counted.
        let start = min(range.lowerBound, lastReceipt.map { .after($0) } ?? .end)
        func isKnown(_ entry: Entry) -> Bool {
            entry.preferences == preferences.version && entry.member == follower.member
                && entry.power == follower.room.power
                && start <= entry.end && entry.end <= range.upperBound
        }
        func hasNoGap(_ entry: Entry, before first: StreamPosition) -> Bool {
            range.lowerBound <= entry.end
                || tail.events(from: entry.end, to: first)?.isEmpty == true
        }
        if let shared, preferences.areDefaults, preferences.ignored.isEmpty {
            let counts = entries.withLock(of: key) { entries in
                entries.change(key) { entry -> UnreadCounts? in
                    guard isKnown(entry), entry.end <= shared.from,
                        hasNoGap(entry, before: shared.from),
                        entry.read.isBelow(shared.from.raw)
                    else { return nil }
                    entry.counted.add(shared.unread)
                    entry.end = range.upperBound
                    return entry.counted.counts
                }
            }
            if let counts = counts ?? nil { return counts }
        }
        guard var entry = entries.withLock(of: key, { $0.find(key) }), isKnown(entry),
            let events = tail.events(from: entry.end, to: range.upperBound)
        else { return nil }
        let scan = scan(for: userID, preferences, follower, tail, read: entry.read)
        let found = try scan.count(events)
        entry.counted.clear(found.postedThreads)
        entry.counted.add(found.chunks)
        entry.read = found.read
        entry.end = range.upperBound
        keep(entry, key)
        return entry.counted.counts
    }

    /// Returns the cached counts if the room has had no event and no receipt from the reader since
    /// they were computed. A result implies that the reader is a member.
    ///
    /// - Parameter member: The position of the reader's join, according to the account's partition.
    func unchangedCount(
        _ request: SectionRequest,
        member: UInt64,
        _ room: RecentRoom
    ) -> UnreadCounts? {
        guard let since = request.window.since else { return nil }
        let key = Key(userID: request.requester.userID, roomID: request.roomID)
        let end = StreamPosition.after(request.window.until)
        let counts = entries.withLock(of: key) { entries in
            entries.change(key) { entry -> UnreadCounts? in
                guard entry.preferences == request.preferences.version, entry.member == member,
                    room.head.lastPosition < entry.end, entry.end <= end,
                    !entry.includesExpired(before: room.head.expiredEnd),
                    let receipts = room.receipts(since: min(since, entry.lastReceipt)),
                    !receipts.contains(where: { $0.userID == key.userID })
                else { return nil }
                entry.end = end
                return entry.counted.counts
            }
        }
        return counts ?? nil
    }

    /// Returns the notifications for any user outside `exceptions` who has the default rules and
    /// has read none of the events.
    func count(
        _ events: ArraySlice<RoomTail.Event>,
        _ follower: RoomTail.Follower,
        _ tail: RoomTail.View,
        excluding exceptions: Set<UserID>
    ) throws -> [UnreadChunks.UnreadChunk]? {
        guard !exceptions.contains(.anonymous) else { return nil }
        let shared = AccountCache.NotificationPreferences(
            version: .zero,
            rules: .defaults,
            areDefaults: true,
            ignored: []
        )
        let unread = ReadPositions(everything: 0)
        return try scan(for: .anonymous, shared, follower, tail, read: unread).count(events).chunks
    }

    private func scan(
        for userID: UserID,
        _ preferences: AccountCache.NotificationPreferences,
        _ follower: RoomTail.Follower,
        _ tail: RoomTail.View,
        read: ReadPositions
    ) -> UnreadScan {
        UnreadScan(
            for: userID,
            preferences,
            in: tail.rows,
            follower.room.push,
            events,
            read: read,
            after: nil,
            in: nil,
            rowsMax: rowsMax
        )
    }

    private func receipts(
        of userID: UserID,
        in rows: RoomRows,
        addedTo base: ReadPositions? = nil
    ) throws -> ReadPositions {
        var receipts = base ?? ReadPositions(everything: 0)
        for receipt in try rows.reader.receipts(of: userID, in: rows.room) {
            receipts.read(to: receipt.position, thread: receipt.thread)
        }
        return receipts
    }

    private func keep(_ entry: Entry, _ key: Key) {
        entries.withLock(of: key) { $0.keep(entry, key) }
    }

    /// Returns the position of the user's last join. Earlier events count as read.
    private func lastJoin(of userID: UserID, in rows: RoomRows) throws -> UInt64 {
        Self.lastJoin(try rows.memberships(of: userID))
    }

    private static func lastJoin(
        _ memberships: [VisibilityTimeline.Change<Membership>]
    ) -> UInt64 {
        var start: UInt64 = 0
        var isIn = false
        for change in memberships {
            if change.value == .join, !isIn { start = change.position }
            isIn = change.value == .join
        }
        return start
    }

    func room(_ rows: RoomRows, _ head: RoomHeadRow) throws -> Room {
        let key = RoomKey(rows, head)
        if let known = rooms.withLock({ $0.find(key) }) { return known }
        func content(_ event: RenderedEvent?) -> JSONView? {
            event.flatMap { try? JSONDocument(parsing: $0.content).root }
        }
        let levels = try rows.currentState("m.room.power_levels")
        let create = try rows.currentState("m.room.create")
        let power = create.flatMap {
            RoomPower(create: content($0), by: $0.sender, levels: content(levels))
        }
        let made = Room(
            push: PushRoom(memberCount: Int(head.counts.joined), power: power),
            power: levels?.position ?? 0,
            expiredEnd: head.expiredEnd
        )
        let bytes: Int = (levels?.content.count ?? 0) + (create?.content.count ?? 0)
        rooms.withLock { $0.keep(made, key, cost: parsedCost(bytes)) }
        return made
    }
}
