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

    /// The user's membership of the room at the end of a count, or later.
    private struct Member {
        /// The position of the member event, or zero if there is none.
        var position: UInt64 = 0
        /// The position of the last join. Earlier events count as read.
        var lastJoin: UInt64 = 0
        var isJoined = false

        init(_ memberships: [VisibilityTimeline.Change<Membership>]) {
            for change in memberships {
                // A display name change is also a member event, but it is not a new join.
                if change.value == .join, !isJoined { lastJoin = change.position }
                (position, isJoined) = (change.position, change.value == .join)
            }
        }
    }

    private struct Entry {
        /// The version of the user's notification preferences that this count used.
        let preferences: LogIndex
        /// The user's receipts that this count used.
        var receipts: ReadPositions
        /// The log index up to which `receipts` contains all of the user's receipts.
        var lastReceipt: LogIndex
        /// The position of the power levels that this count used.
        let power: UInt64
        var member: Member
        /// The user's names, if they have been read.
        var names: RoomRecipient.Names?
        /// The positions that the user has read, by receipt or implicitly by sending an event.
        var read: ReadPositions
        /// Events below this position are counted.
        var end: StreamPosition
        var counted: UnreadChunks
        /// The room's expiry at the last full count.
        let expiry: Expiry

        /// Returns whether the count may depend on messages that have expired since.
        func includesExpired(by current: Expiry) -> Bool {
            guard current != expiry else { return false }
            // Even a message that was read determines the thread of its edits and reactions.
            return current.lastEarly != expiry.lastEarly
                || current.end > StreamPosition(read.floor).next
                || !read.threads.isEmpty || !counted.counts.threads.isEmpty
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

    /// The progress of expiry in a room.
    struct Expiry: Hashable {
        let end: StreamPosition
        let lastEarly: LogIndex

        init(_ head: RoomHeadRow) { (end, lastEarly) = (head.expiredEnd, head.lastEarlyExpiry) }
    }

    private struct RoomKey: Hashable {
        let partition: UInt16
        let room: UInt64
        let last: UInt64
        let expiry: Expiry

        init(_ rows: RoomRows, _ head: RoomHeadRow) {
            partition = rows.reader.partition.raw
            room = rows.room.number
            last = head.lastPosition.raw
            expiry = Expiry(head)
        }
    }

    /// The room context for push rules, shared by all members.
    struct Room: Sendable {
        var push: PushRoom
        /// The position of the power levels event, or zero if there is none.
        let power: UInt64
        let expiry: Expiry
        /// The approximate memory size in bytes.
        let cost: Int
    }

    private let rowsMax: Int
    private static var parts: Int { 16 }
    private let entries: Shards<GenerationalCache<Key, Entry>>
    let events: PushEventCache
    private let rooms: Mutex<CostBoundedCache<RoomKey, Room>>
    private let shared: Shards<CostBoundedCache<RoomKey, DefaultRuleNotifications>>

    init(_ settings: ReadSettings) {
        rowsMax = settings.unreadRowsMax
        let entriesMax = settings.caches.entries(for: .unreadCounts, bytesEach: 320)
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
    /// - Parameter pool: The work that remains for the whole request, if the request has a limit.
    func count(
        for userID: UserID,
        _ preferences: AccountCache.NotificationPreferences,
        in rows: RoomRows,
        _ room: Room,
        lastReceipt: LogIndex,
        member: UInt64,
        end: StreamPosition,
        pool: UnreadBudget.Pool?,
        section: RoomSection? = nil
    ) throws -> UnreadCounts {
        let known = find(userID, in: rows)
        let cached = known?.member.position == member ? known?.member : nil
        let member = try cached ?? Member(rows.memberships(of: userID))
        let source = Source(
            rows: rows,
            room: room,
            lastReceipt: lastReceipt,
            end: end,
            pool: pool,
            section: section
        )
        return try count(for: userID, preferences, member, source, continuing: known)
    }

    /// Returns the counts for a whole room. If the member has not counted the room before, it uses
    /// the shared results for the default rules.
    func count(
        for userID: UserID,
        _ preferences: AccountCache.NotificationPreferences,
        in rows: RoomRows,
        _ room: Room,
        _ head: RoomHeadRow,
        _ memberships: [VisibilityTimeline.Change<Membership>],
        end: StreamPosition,
        pool: UnreadBudget.Pool?,
        section: RoomSection? = nil
    ) throws -> UnreadCounts {
        let last = head.lastReceipt
        let source = Source(
            rows: rows,
            room: room,
            lastReceipt: last,
            end: end,
            pool: pool,
            section: section,
            head: head
        )
        let known = find(userID, in: rows)
        return try count(for: userID, preferences, Member(memberships), source, continuing: known)
    }

    /// Returns the counts at the end of a range that `tail` covers. Returns nil unless the reader is
    /// joined, and the reader's last member event precedes the range.
    func count(
        _ request: SectionRequest,
        in rows: RoomRows,
        _ range: Range<StreamPosition>,
        _ tail: RoomTail,
        pool: UnreadBudget.Pool?
    ) throws -> UnreadCounts? {
        let (userID, end) = (request.requester.userID, range.upperBound)
        let known = find(userID, in: rows)
        // The tail must show that the membership has not changed since the last count.
        let cached = known.flatMap {
            tail.start <= $0.end && tail.nextMember(userID, from: $0.end) == nil ? $0.member : nil
        }
        let member = try cached ?? Member(rows.memberships(of: userID))
        guard member.isJoined, member.position < range.lowerBound.raw,
            tail.nextMember(userID, from: range.lowerBound) == nil
        else { return nil }
        let source = Source(
            rows: rows,
            room: tail.pushContext,
            // Another sync may have added receipts to the tail that these rows do not contain.
            lastReceipt: min(tail.head.lastReceipt, request.window.until),
            end: end,
            pool: pool,
            tail: tail
        )
        return try count(for: userID, request.preferences, member, source, continuing: known)
    }

    /// Returns a joined user's cached counts if they include the room's last change. It reads no rows.
    func cachedCounts(
        for userID: UserID,
        _ preferences: AccountCache.NotificationPreferences,
        in roomID: RoomID,
        lastChange: LogIndex
    ) -> UnreadCounts? {
        let key = Key(userID: userID, roomID: roomID)
        guard let entry = entries.withLock(of: key, { $0.find(key) }), entry.member.isJoined,
            entry.preferences == preferences.version, entry.end >= .after(lastChange)
        else { return nil }
        return entry.counted.counts
    }

    /// The inputs of a count.
    private struct Source {
        let rows: RoomRows
        let room: Room
        let lastReceipt: LogIndex
        let end: StreamPosition
        let pool: UnreadBudget.Pool?
        /// The section being sent. If it contains the user's member event, the names need no read.
        var section: RoomSection?
        /// The room's head, if a first count should use `DefaultRuleNotifications`.
        var head: RoomHeadRow?
        var tail: RoomTail?
    }

    private func count(
        for userID: UserID,
        _ preferences: AccountCache.NotificationPreferences,
        _ member: Member,
        _ source: Source,
        continuing known: Entry?
    ) throws -> UnreadCounts {
        let (rows, room, end, tail) = (source.rows, source.room, source.end, source.tail)
        let key = Key(userID: userID, roomID: rows.roomID)
        var receipts = known?.receipts ?? ReadPositions(everything: 0)
        let receiptsEnd = known?.lastReceipt ?? .zero
        if receiptsEnd != source.lastReceipt,
            tail?.receipts.contains(userID, since: receiptsEnd) != false
        {
            receipts = try self.receipts(of: userID, in: rows)
        }
        let budget = UnreadBudget(drawingOn: source.pool)
        // A tail contains no redaction, so it proves that the cached names are still valid.
        let hasNames =
            known?.names?.position == member.position && tail?.start ?? .end <= known?.end ?? .zero
        let sent = source.section.flatMap { section in
            [section.timeline, section.state].joined().first {
                $0.event.position == member.position
            }
        }
        let recipient = RoomRecipient(
            userID,
            preferences.rules,
            in: rows,
            current: hasNames ? known?.names : sent.map { .init(of: userID, in: $0.event) }
        )
        func scan(
            _ read: ReadPositions,
            after counted: UnreadScan.Counted? = nil,
            in threads: Set<ByteString>? = nil
        ) -> UnreadScan {
            UnreadScan(
                for: userID,
                recipient,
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
        if var entry = known, entry.preferences == preferences.version, entry.power == room.power,
            entry.member.lastJoin == member.lastJoin, entry.end <= end,
            !entry.includesExpired(by: room.expiry),
            try entry.take(receipts, { try scan($0, in: $1).count(from: $2, to: $3, tail) })
        {
            entry.member = member
            entry.lastReceipt = source.lastReceipt
            if let tail, tail.start <= entry.end, tail.head.lastPosition < entry.end {
                // There is no new event, as in a section with only typing or receipts.
                (entry.end, entry.names) = (end, recipient.current ?? entry.names)
                if !budget.wasCutShort { keep(entry, key) }
                return entry.counted.counts
            }
            let counted = UnreadScan.Counted(
                floor: entry.read.floor,
                end: entry.end,
                membership: member.lastJoin...member.position
            )
            let found = try scan(entry.read, after: counted).count(from: entry.end, to: end, tail)
            if !found.isNameRedacted, !entry.dependsOn(found.redacted) {
                entry.counted.clear(found.postedThreads)
                entry.read = found.read
                try entry.counted.recount(found.redacted) {
                    try scan(found.read).count(from: $0, to: $1, tail).counts
                }
                entry.counted.add(found.chunks)
                (entry.end, entry.names) = (end, recipient.current ?? entry.names)
                if !budget.wasCutShort { keep(entry, key) }
                return entry.counted.counts
            }
        }
        var read = receipts
        read.everything = Swift.max(receipts.everything, member.lastJoin)
        let start = StreamPosition(read.floor).next
        var chunks = UnreadChunks()
        if let head = source.head, known == nil, preferences.areDefaults,
            preferences.ignored.isEmpty,
            let shared = try defaultRuleNotifications(
                of: rows,
                room,
                head,
                from: start,
                source.pool
            )
            .chunks(
                for: userID,
                recipient,
                having: read,
                count: { try scan(read).count(from: $0, to: $0.next, nil).counts }
            )
        {
            chunks.add(shared)
        } else {
            let found = try scan(read).count(from: start, to: end, tail)
            chunks.add(found.chunks)
            read = found.read
        }
        let entry = Entry(
            preferences: preferences.version,
            receipts: receipts,
            lastReceipt: source.lastReceipt,
            power: room.power,
            member: member,
            names: recipient.current,
            read: read,
            end: end,
            counted: chunks,
            expiry: room.expiry
        )
        if !budget.wasCutShort { keep(entry, key) }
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
        try receipts(of: userID, in: rows, addedTo: find(userID, in: rows)?.read)
    }

    private func receipts(
        of userID: UserID,
        in rows: RoomRows,
        addedTo base: ReadPositions? = nil
    ) throws -> ReadPositions {
        var receipts = base ?? ReadPositions(everything: 0)
        for receipt in try rows.receipts(of: userID) {
            receipts.read(to: receipt.position, thread: receipt.thread)
        }
        return receipts
    }

    private func keep(_ entry: Entry, _ key: Key) {
        entries.withLock(of: key) { $0.keep(entry, key) }
    }

    private func find(_ userID: UserID, in rows: RoomRows) -> Entry? {
        let key = Key(userID: userID, roomID: rows.roomID)
        return entries.withLock(of: key) { $0.find(key) }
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
        let bytes: Int = (levels?.content.count ?? 0) + (create?.content.count ?? 0)
        let made = Room(
            push: PushRoom(memberCount: Int(head.counts.joined), power: power),
            power: levels?.position ?? 0,
            expiry: Expiry(head),
            cost: 512 + 4 * bytes
        )
        rooms.withLock { $0.keep(made, key, cost: parsedCost(bytes)) }
        return made
    }
}
