import Homeserver
import Keyspace
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import Synchronization

/// Counts what notifies a user in a room since they last read it, by their push rules: computed
/// when read, never folded. What was counted is kept per user and room for as long as rules,
/// receipts and power levels stay, so a sync judges only events that are new. A node that just
/// started counts the same, but for what lies more than `rowsMax` back.
final class UnreadCounter: Sendable {
    private struct Key: Hashable {
        let userID: UserID
        let roomID: RoomID
    }

    private struct Entry {
        /// The user's wishes that it rests on.
        let wishes: LogIndex
        /// The user's receipts that this count rests on.
        var receipts: ReadPositions
        /// When any receipt of the room changed last.
        var lastReceipt: LogIndex
        /// The room's power levels that it rests on.
        let power: UInt64
        /// Where the user last came in: what was sent before counts as read.
        let lastJoin: UInt64
        /// The member event of theirs that said so.
        var member: UInt64
        /// What the user read or, by speaking, is taken to have read.
        var read: ReadPositions
        /// Events below this position are counted.
        var end: StreamPosition
        var counted: UnreadPieces

        /// Takes new receipts into the count: their threads are counted again, from where they are read now.
        /// False where all has to be, since the room was read as a whole or less is read than before.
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

        /// Whether the user is taken to have read a thread for something that they said and have taken back.
        func restsOn(_ redacted: [StreamPosition]) -> Bool {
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

        init(_ rows: RoomRows, _ head: RoomHeadRow) {
            partition = rows.reader.partition.raw
            room = rows.room.number
            last = head.lastPosition.raw
        }
    }

    /// A room as the rules of all its members see it.
    struct Room: Sendable {
        let push: PushRoom
        /// Position of the power levels, zero for none.
        let power: UInt64
    }

    private let rowsMax: Int
    private static var parts: Int { 16 }
    private let entries: Shards<RecentEntries<Key, Entry>>
    let events = PushEventCache()
    private let rooms = Mutex(RecentCosts<RoomKey, Room>(max: 16 << 20))
    private let usual = Shards(
        UnreadCounter.parts,
        of: RecentCosts<RoomKey, UsualNews>(max: 1 << 20)
    )

    init(max: Int, rowsMax: Int) {
        self.rowsMax = rowsMax
        entries = Shards(Self.parts, of: RecentEntries(max: max / Self.parts))
    }

    func removeAll() {
        entries.forEach { $0.removeAll() }
        events.removeAll()
        rooms.withLock { $0.removeAll() }
        usual.forEach { $0.removeAll() }
    }

    /// - Parameters:
    ///   - member: position of the user's current member event; zero for none.
    ///   - end: events below this position count.
    ///   - lastReceipt: when any receipt of the room changed last.
    ///   - tail: where the newest events are known.
    ///   - pool: The work that remains for the whole request, if the request has a limit.
    func count(
        for userID: UserID,
        _ wishes: AccountCache.Wishes,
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
                wishes,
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
        // A new name is a member event too, but the stay goes on.
        let lastJoin =
            try known?.member == member ? known?.lastJoin ?? 0 : self.lastJoin(of: userID, in: rows)
        if var entry = known, entry.wishes == wishes.version, entry.power == room.power,
            entry.lastJoin == lastJoin, entry.end <= end,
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
            if !entry.restsOn(found.redacted) {
                entry.counted.clear(found.spoken)
                entry.read = found.read
                try entry.counted.renew(found.redacted) {
                    try scan(found.read).count(from: $0, to: $1).counts
                }
                entry.counted.add(found.pieces)
                entry.end = end
                if !budget.wasCutShort { keep(entry, key) }
                return entry.counted.counts
            }
        }
        var read = receipts
        read.everything = Swift.max(receipts.everything, lastJoin)
        let start = StreamPosition(read.floor).next
        let found = try scan(read).count(from: start, to: end)
        var pieces = UnreadPieces()
        pieces.add(found.pieces)
        let entry = Entry(
            wishes: wishes.version,
            receipts: receipts,
            lastReceipt: lastReceipt,
            power: room.power,
            lastJoin: lastJoin,
            member: member,
            read: found.read,
            end: end,
            counted: pieces
        )
        if !budget.wasCutShort { keep(entry, key) }
        return pieces.counts
    }

    /// The same for all of a room whose reader is in it and is counted for the first time, with what others were
    /// told where that is enough.
    func count(
        for userID: UserID,
        _ wishes: AccountCache.Wishes,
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
                wishes,
                in: rows,
                room,
                lastReceipt: head.lastReceipt,
                member: member,
                end: end,
                pool: pool
            )
        }
        guard wishes.areDefaults, wishes.ignored.isEmpty,
            entries.withLock(of: key, { $0.find(key) }) == nil
        else { return try countAlone() }
        let receipts =
            head.lastReceipt == .zero
            ? ReadPositions(everything: 0) : try receipts(of: userID, in: rows)
        let lastJoin = Self.lastJoin(memberships)
        var read = receipts
        read.everything = Swift.max(receipts.everything, lastJoin)
        let news = try usualNews(of: rows, room, head, from: StreamPosition(read.floor).next, pool)
        guard let found = news.pieces(for: userID, having: read) else { return try countAlone() }
        var pieces = UnreadPieces()
        pieces.add(found)
        let entry = Entry(
            wishes: wishes.version,
            receipts: receipts,
            lastReceipt: head.lastReceipt,
            power: room.power,
            lastJoin: lastJoin,
            member: member,
            read: read,
            end: end,
            counted: pieces
        )
        keep(entry, key)
        return pieces.counts
    }

    private func usualNews(
        of rows: RoomRows,
        _ room: Room,
        _ head: RoomHeadRow,
        from start: StreamPosition,
        _ pool: UnreadBudget.Pool?
    ) throws -> UsualNews {
        let key = RoomKey(rows, head)
        let known = usual.withLock(of: key) { $0.find(key) }
        if let known, known.start <= start || known.isFull || known.reachesAll { return known }
        let made = try UsualNews(
            from: start,
            to: head.lastPosition.next,
            in: rows,
            room.push,
            events,
            // Each may have read less than the one before.
            rowsMin: known.map { $0.rowCount * 2 } ?? 0,
            rowsMax: rowsMax,
            budget: UnreadBudget(drawingOn: pool)
        )
        usual.withLock(of: key) { $0.keep(made, key, cost: made.cost) }
        return made
    }

    /// Returns how far a user has read a room, according to their receipts and to the events that
    /// they had sent when the room was last counted.
    func readPositions(of userID: UserID, in rows: RoomRows) throws -> ReadPositions {
        let key = Key(userID: userID, roomID: rows.roomID)
        let known = entries.withLock(of: key) { $0.find(key) }
        return try receipts(of: userID, in: rows, addedTo: known?.read)
    }

    /// The same where there were but messages in a range, which others were told of already. Nil where more is
    /// to be known than that.
    ///
    /// - Parameters:
    ///   - lastReceipt: No receipt of the room changed since, nor since the range began; nil for unknown.
    ///   - usual: What notifies most in the range, whose first event is there. The reader is none of those who spoke
    ///     or were mentioned.
    func count(
        for userID: UserID,
        _ wishes: AccountCache.Wishes,
        _ follower: RoomTail.Follower,
        in range: Range<StreamPosition>,
        _ tail: RoomTail.View,
        lastReceipt: LogIndex?,
        usual: (from: StreamPosition, unread: [UnreadPieces.Piece])?
    ) throws -> UnreadCounts? {
        let key = Key(userID: userID, roomID: tail.rows.roomID)
        // Others may have talked elsewhere since the room was last counted, and moved the range on.
        let start = min(range.lowerBound, lastReceipt.map { .after($0) } ?? .end)
        func isKnown(_ entry: Entry) -> Bool {
            entry.wishes == wishes.version && entry.member == follower.member
                && entry.power == follower.room.power
                && start <= entry.end && entry.end <= range.upperBound
        }
        func lacksNothing(_ entry: Entry, before first: StreamPosition) -> Bool {
            range.lowerBound <= entry.end
                || tail.events(from: entry.end, to: first)?.isEmpty == true
        }
        if let usual, wishes.areDefaults, wishes.ignored.isEmpty {
            let counts = entries.withLock(of: key) { entries in
                entries.change(key) { entry -> UnreadCounts? in
                    guard isKnown(entry), entry.end <= usual.from,
                        lacksNothing(entry, before: usual.from),
                        entry.read.isBelow(usual.from.raw)
                    else { return nil }
                    entry.counted.add(usual.unread)
                    entry.end = range.upperBound
                    return entry.counted.counts
                }
            }
            if let counts = counts ?? nil { return counts }
        }
        guard var entry = entries.withLock(of: key, { $0.find(key) }), isKnown(entry),
            let events = tail.events(from: entry.end, to: range.upperBound)
        else { return nil }
        let scan = scan(for: userID, wishes, follower, tail, read: entry.read)
        let found = try scan.count(events)
        entry.counted.clear(found.spoken)
        entry.counted.add(found.pieces)
        entry.read = found.read
        entry.end = range.upperBound
        keep(entry, key)
        return entry.counted.counts
    }

    /// What notifies whoever has the server's own rules and read none of these events, but for some.
    func count(
        _ events: ArraySlice<RoomTail.Event>,
        _ follower: RoomTail.Follower,
        _ tail: RoomTail.View,
        but exceptions: Set<UserID>
    ) throws -> [UnreadPieces.Piece]? {
        guard !exceptions.contains(.nobody) else { return nil }
        let usual = AccountCache.Wishes(
            version: .zero,
            rules: .defaults,
            areDefaults: true,
            ignored: []
        )
        let unread = ReadPositions(everything: 0)
        return try scan(for: .nobody, usual, follower, tail, read: unread).count(events).pieces
    }

    private func scan(
        for userID: UserID,
        _ wishes: AccountCache.Wishes,
        _ follower: RoomTail.Follower,
        _ tail: RoomTail.View,
        read: ReadPositions
    ) -> UnreadScan {
        UnreadScan(
            for: userID,
            wishes,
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

    /// What was sent before the user came in counts as read.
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
            RoomPower(create: content($0), by: $0.sender.raw, levels: content(levels))
        }
        let made = Room(
            push: PushRoom(memberCount: Int(head.counts.joined), power: power),
            power: levels?.position ?? 0
        )
        let bytes: Int = (levels?.content.count ?? 0) + (create?.content.count ?? 0)
        rooms.withLock { $0.keep(made, key, cost: parsedCost(bytes)) }
        return made
    }
}
