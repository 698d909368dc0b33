import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// A builder of the bundled aggregations (edits, references and threads) that one reader may see.
/// It does no work in a room without relations.
///
/// Create one instance per request and room: it caches the ignore list and holds a work budget.
final class Aggregation {
    private let rows: RoomRows
    /// The room's last event that is the target of a relation (`RoomHeadRow.lastRelated`).
    private let lastRelated: StreamPosition
    private let userID: UserID
    /// Nil if the reader was a member throughout and may see every event.
    private let access: RoomAccess?
    private let loadIgnored: () throws -> Set<UserID>
    /// Adds the other reader-specific data to an event.
    let extras: (RenderedEvent) throws -> EventExtras
    private var cachedIgnored: Set<UserID>?
    /// The bytes that may still be read in search of the latest valid edits. When they are spent,
    /// only the last edit of each event is examined.
    private var editBytesLeft = Aggregation.editBytesMax

    private static let editBytesMax = 16 << 20
    /// The cost of scanning one relation row, in equivalent bytes.
    private static let editRowBytes = 512
    /// Only the newest references are bundled. A client gets all of them from `/relations`.
    private static let referencesMax = 100
    private static let rowsMax = 1_000
    /// The scan limit for a thread. For a reader who may not see all of a longer thread, the count
    /// stops at about this number.
    private static let threadRowsMax = 20_000
    /// The maximum clock skew between successive leaders. The timeline time of events from the
    /// first release can decrease by this much.
    static let clockSkewMaxMilliseconds: UInt64 = 1_000

    init(
        rows: RoomRows,
        lastRelated: StreamPosition,
        userID: UserID,
        access: RoomAccess?,
        ignored: @escaping () throws -> Set<UserID>,
        extras: @escaping (RenderedEvent) throws -> EventExtras
    ) {
        self.rows = rows
        self.lastRelated = lastRelated
        self.userID = userID
        self.access = access
        loadIgnored = ignored
        self.extras = extras
    }

    /// Returns the users whom the reader ignores. The list is loaded on first use.
    func ignored() throws -> Set<UserID> {
        let ignored = try cachedIgnored ?? loadIgnored()
        cachedIgnored = ignored
        return ignored
    }

    /// Adds the bundled aggregations to `events`.
    ///
    /// - Parameter bytesMax: The event that reaches this total size, bundled events included, becomes
    ///   the last one. The events after it are removed.
    func complete(_ events: inout [EventExtras], bytesMax: Int = .max) throws {
        let candidates = events.indices.filter {
            events[$0].event.position <= lastRelated.raw && !events[$0].event.isState
        }
        guard !candidates.isEmpty else { return }
        let summaries = try rows.reader.rows(
            at: candidates.map {
                rows.reader.keys.summary(
                    rows.room.number,
                    StreamPosition(events[$0].event.position)
                )
            }
        )
        var pending = Array(zip(candidates, summaries))[...]
        var bytesLeft = bytesMax
        for index in events.indices {
            if pending.first?.0 == index, let summary = pending.removeFirst().1 {
                events[index].relations = try relations(of: events[index].event, summary)
            }
            bytesLeft -= events[index].bytesWithRelations
            if bytesLeft <= 0 { return events.removeSubrange((index + 1)...) }
        }
    }

    /// Returns one event with its bundled aggregations.
    func completed(_ event: RenderedEvent) throws -> EventExtras {
        var events = [try extras(event)]
        try complete(&events)
        return events[0]
    }

    /// Returns the event's relations, or nil if the reader may see none.
    func relations(
        of event: RenderedEvent,
        _ summary: RelationSummaryRow
    ) throws -> EventRelations? {
        let ignored =
            summary.references > 0 || summary.threaded > 0 ? try self.ignored() : []
        return EventRelations(
            replacement: summary.replacements > 0 && event.redactedBy == nil
                && !ignored.contains(event.sender)
                ? try replacement(of: event).map(extras) : nil,
            references: summary.references > 0 ? try references(to: event, excluding: ignored) : [],
            thread: summary.threaded > 0 ? try thread(of: event, summary, excluding: ignored) : nil
        )
    }

    private func permits(_ position: StreamPosition) -> Bool {
        access?.visible.permits(position.raw) ?? true
    }

    // MARK: Edits

    /// Returns the edit that is bundled with an event, and the bytes that were read to find it. Each
    /// call has a full budget, so the caller must limit the total.
    func latestEdit(of event: RenderedEvent) throws -> (edit: RenderedEvent?, bytesRead: Int) {
        guard event.position <= lastRelated.raw, !event.isState else { return (nil, 0) }
        let key = rows.reader.keys.summary(rows.room.number, StreamPosition(event.position))
        guard let summary = try rows.reader[key], summary.replacements > 0 else { return (nil, 0) }
        editBytesLeft = Self.editBytesMax
        let edit = try replacement(of: event)
        return (edit, Self.editBytesMax - editBytesLeft)
    }

    private func replacement(of event: RenderedEvent) throws -> RenderedEvent? {
        var latest: RenderedEvent?
        var rowsLeft = Self.rowsMax
        try rows.reader.relations(
            to: StreamPosition(event.position),
            Relation.replacement,
            by: event.sender,
            in: rows.room
        ) { position in
            let edit = permits(position) ? try rows.event(at: position) : nil
            editBytesLeft -= Self.editRowBytes + (edit?.members.count ?? 0)
            rowsLeft -= 1
            let mayContinue = rowsLeft > 0 && editBytesLeft > 0
            guard let edit, replaces(edit, event) else { return mayContinue }
            guard let best = latest else {
                latest = edit
                return mayContinue
            }
            if (edit.timestamp, edit.eventID) > (best.timestamp, best.eventID) { latest = edit }
            return edit.timelineTime.adding(milliseconds: Self.clockSkewMaxMilliseconds)
                >= best.timestamp && mayContinue
        }
        return latest
    }

    /// Returns whether `edit` is a valid replacement. An encrypted edit carries `m.new_content` in
    /// its ciphertext, so that field is not checked.
    private func replaces(_ edit: RenderedEvent, _ event: RenderedEvent) -> Bool {
        guard edit.type == event.type, !edit.isState, edit.redactedBy == nil else { return false }
        if edit.type == "m.room.encrypted" { return true }
        return (try? JSONDocument(parsing: edit.content).root)?["m.new_content"] != nil
    }

    // MARK: References

    private func references(
        to event: RenderedEvent,
        excluding ignored: Set<UserID>
    ) throws -> [EventID] {
        let target = StreamPosition(event.position)
        var found: [StreamPosition] = []
        let keys = rows.reader.keys
        let all = keys.relations(rows.room.number, target, Relation.reference)
        try rows.reader.scan(all) { key, _ in
            guard let sender = key.text(as: UserID.self),
                let position = key.u64().map({ StreamPosition($0) })
            else { return false }
            if !ignored.contains(sender), permits(position) { found.append(position) }
            return found.count < Self.rowsMax
        }
        let newest = found.sorted().suffix(Self.referencesMax)
        return try rows.reader.rows(
            at: newest.map { keys.relation(rows.room.number, target, $0) }
        ).compactMap { $0?.eventID }
    }

    // MARK: Threads

    /// Returns the thread summary, or nil if the reader may see none of the thread or ignores all
    /// of its senders.
    private func thread(
        of root: RenderedEvent,
        _ summary: RelationSummaryRow,
        excluding ignored: Set<UserID>
    ) throws -> EventRelations.ThreadPart? {
        let start = StreamPosition(root.position)
        let isWhole = access?.permitsAll(from: start, to: summary.latest) ?? true
        var (count, latest) = (Int(summary.threaded), summary.latest)
        let countsEach = !isWhole || ignored.count > count
        if countsEach || !ignored.isEmpty {
            count = countsEach ? 0 : try max(0, count - threadEventCount(in: start, by: ignored))
            latest = .zero
            try scanThread(in: start, excluding: ignored) { position in
                latest = max(latest, position)
                if countsEach { count += 1 }
                return countsEach
            }
        }
        guard count > 0, latest > .zero, let event = try rows.event(at: latest) else { return nil }
        return EventRelations.ThreadPart(
            count: count,
            latest: try completed(event),
            currentUserParticipated: try root.sender == userID || hasParticipated(userID, in: start)
        )
    }

    func hasParticipated(_ user: UserID, in root: StreamPosition) throws -> Bool {
        var hasParticipated = false
        try rows.reader.relations(to: root, Relation.thread, by: user, in: rows.room) { _ in
            hasParticipated = true
            return false
        }
        return hasParticipated
    }

    private func threadEventCount(in root: StreamPosition, by users: Set<UserID>) throws -> Int {
        var count = 0
        for user in users {
            try rows.reader.relations(to: root, Relation.thread, by: user, in: rows.room) { _ in
                count += 1
                return count < Self.threadRowsMax
            }
        }
        return count
    }

    /// Visits the events of a thread that the reader may see and whose senders are not ignored,
    /// newest first.
    private func scanThread(
        in root: StreamPosition,
        excluding ignored: Set<UserID>,
        _ body: (StreamPosition) -> Bool
    ) throws {
        var rowsLeft = Self.threadRowsMax
        let (keys, room) = (rows.reader.keys, rows.room.number)
        func scan(from lower: StreamPosition, to upper: StreamPosition) throws -> Bool {
            var shouldContinue = true
            try rows.reader.rows(
                keys.relations(room, root),
                from: keys.relation(room, root, lower),
                to: keys.relation(room, root, upper),
                reverse: true
            ) { key, row in
                guard let position = key.u64().map({ StreamPosition($0) }) else { return false }
                rowsLeft -= 1
                if row.kind == Relation.thread, row.parent == root, !ignored.contains(row.sender) {
                    shouldContinue = body(position)
                }
                shouldContinue = shouldContinue && rowsLeft > 0
                return shouldContinue
            }
            return shouldContinue
        }
        // Hidden events are not read, so they cannot use up the scan limit.
        if let access {
            try access.readable(from: root, to: .end, reverse: true) { try scan(from: $0, to: $1) }
        } else {
            _ = try scan(from: root, to: .end)
        }
    }
}

extension ReadView {
    /// Returns the events of `page` with their bundled aggregations.
    ///
    /// Bundled events count towards `pageBytesMax`, so this can shorten the page.
    func aggregate(
        _ page: inout Page,
        reverse: Bool,
        _ aggregation: Aggregation
    ) throws -> [EventExtras] {
        var events = try page.events.map(aggregation.extras)
        try aggregation.complete(&events, bytesMax: settings.pageBytesMax)
        if events.count < page.events.count, let last = events.last {
            let position = StreamPosition(last.event.position)
            page.events.removeSubrange(events.count...)
            page.next = reverse ? position : position.next
            page.isFull = true
        }
        return events
    }

    func aggregation(_ access: RoomAccess, _ requester: Requester) throws -> Aggregation {
        Aggregation(
            rows: access.rows,
            lastRelated: try access.lastRelated.position(in: access.rows),
            userID: requester.userID,
            access: access,
            ignored: { try ignored(by: requester.userID).value },
            extras: { try access.extras($0, for: requester) }
        )
    }
}
