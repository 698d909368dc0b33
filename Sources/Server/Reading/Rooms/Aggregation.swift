import Homeserver
import Keyspace
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// Tells events together with what relates to them, as far as one reader may know of that. A room in which
/// nothing does costs nothing.
///
/// Create one instance per request and room: it caches the ignore list and holds a work budget.
final class Aggregation {
    private let rows: RoomRows
    /// The room's last event that anything relates to (`RoomHeadRow.lastRelated`).
    private let lastRelated: StreamPosition
    private let userID: UserID
    /// Nil for somebody who was in all along.
    private let access: RoomAccess?
    private let loadIgnored: () throws -> Set<UserID>
    /// An event with everything else that the reader is told about it.
    let extras: (RenderedEvent) throws -> EventExtras
    private var cachedIgnored: Set<UserID>?
    /// The bytes that may still be read in search of the latest valid edits. When they are spent,
    /// only the last edit of each event is examined.
    private var editBytesLeft = 16 << 20

    /// The cost of scanning one relation row, in equivalent bytes.
    private static let editRowBytes = 512
    /// Of references to an event the newest are told: whoever wants all asks for its relations.
    private static let referencesMax = 100
    private static let rowsMax = 1_000
    /// A longer thread is told as one of about so many events to who may not hear them all.
    private static let threadRowsMax = 20_000
    /// Nodes whose clocks are further apart do not both lead: an edit is newer by its time, not by its place.
    private static let clocksApartMilliseconds: UInt64 = 1_000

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
        let places = events.indices.filter {
            events[$0].event.position <= lastRelated.raw && !events[$0].event.isState
        }
        guard !places.isEmpty else { return }
        let summaries = try rows.reader.rows(
            at: places.map {
                rows.reader.keys.summary(
                    rows.room.number,
                    StreamPosition(events[$0].event.position)
                )
            }
        )
        var pending = Array(zip(places, summaries))[...]
        var bytesLeft = bytesMax
        for place in events.indices {
            if pending.first?.0 == place, let summary = pending.removeFirst().1 {
                events[place].relations = try relations(of: events[place].event, summary)
            }
            bytesLeft -= events[place].bytesWithRelations
            if bytesLeft <= 0 { return events.removeSubrange((place + 1)...) }
        }
    }

    /// Returns one event with its bundled aggregations.
    func completed(_ event: RenderedEvent) throws -> EventExtras {
        var events = [try extras(event)]
        try complete(&events)
        return events[0]
    }

    /// Nil where the reader knows of none.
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
            references: summary.references > 0 ? try references(to: event, but: ignored) : [],
            thread: summary.threaded > 0 ? try thread(of: event, summary, but: ignored) : nil
        )
    }

    private func permits(_ position: StreamPosition) -> Bool {
        access?.visible.permits(position.raw) ?? true
    }

    // MARK: Edits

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
            return edit.timestamp.adding(milliseconds: Self.clocksApartMilliseconds)
                >= best.timestamp && mayContinue
        }
        return latest
    }

    /// What is encrypted has its new content inside.
    private func replaces(_ edit: RenderedEvent, _ event: RenderedEvent) -> Bool {
        guard edit.type == event.type, !edit.isState, edit.redactedBy == nil else { return false }
        if edit.type == "m.room.encrypted" { return true }
        return (try? JSONDocument(parsing: edit.content).root)?["m.new_content"] != nil
    }

    // MARK: References

    private func references(
        to event: RenderedEvent,
        but ignored: Set<UserID>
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

    /// Nil where the reader may see nothing of it, or ignores all who spoke.
    private func thread(
        of root: RenderedEvent,
        _ summary: RelationSummaryRow,
        but ignored: Set<UserID>
    ) throws -> EventRelations.ThreadPart? {
        let start = StreamPosition(root.position)
        let isWhole = access?.permitsAll(from: start, to: summary.latest) ?? true
        var (count, latest) = (Int(summary.threaded), summary.latest)
        let countsEach = !isWhole || ignored.count > count
        if countsEach || !ignored.isEmpty {
            count = countsEach ? 0 : try max(0, count - said(in: start, by: ignored))
            latest = .zero
            try heard(in: start, but: ignored) { position in
                latest = max(latest, position)
                if countsEach { count += 1 }
                return countsEach
            }
        }
        guard count > 0, latest > .zero, let event = try rows.event(at: latest) else { return nil }
        return EventRelations.ThreadPart(
            count: count,
            latest: try completed(event),
            hasOwn: try root.sender == userID || hasSpoken(userID, in: start)
        )
    }

    func hasSpoken(_ user: UserID, in root: StreamPosition) throws -> Bool {
        var hasSpoken = false
        try rows.reader.relations(to: root, Relation.thread, by: user, in: rows.room) { _ in
            hasSpoken = true
            return false
        }
        return hasSpoken
    }

    private func said(in root: StreamPosition, by users: Set<UserID>) throws -> Int {
        var count = 0
        for user in users {
            try rows.reader.relations(to: root, Relation.thread, by: user, in: rows.room) { _ in
                count += 1
                return count < Self.threadRowsMax
            }
        }
        return count
    }

    /// Events of a thread by others than these, the latest first, as far as the reader may see them.
    private func heard(
        in root: StreamPosition,
        but ignored: Set<UserID>,
        _ body: (StreamPosition) -> Bool
    ) throws {
        var rowsLeft = Self.threadRowsMax
        let all = rows.reader.keys.relations(rows.room.number, root)
        try rows.reader.rows(all, reverse: true) { key, row in
            guard let position = key.u64().map({ StreamPosition($0) }), rowsLeft > 0 else {
                return false
            }
            rowsLeft -= 1
            guard row.kind == Relation.thread, row.parent == root, permits(position),
                !ignored.contains(row.sender)
            else { return true }
            return body(position)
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
