import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync

/// The unparsed parameters of `GET /rooms/{roomId}/relations/{eventId}` and its longer forms.
package struct RelationsRequest: Sendable {
    package var roomID: RoomID
    package var eventID: EventID
    /// The relation type, or nil for all.
    package var kind: ByteString?
    /// The event type, or nil for all.
    package var type: ByteString?
    package var from: String?
    package var to: String?
    package var dir: String?
    package var limit: String?
    package var recurse: String?

    package init(roomID: RoomID, eventID: EventID, kind: ByteString? = nil, type: ByteString? = nil)
    {
        self.roomID = roomID
        self.eventID = eventID
        self.kind = kind
        self.type = type
    }
}

extension ReadView {
    /// Returns a page of the events that relate to an event, newest first by default.
    package func relations(
        _ request: RelationsRequest,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let backwards = try request.dir?.isEmpty ?? true || isBackwards(request.dir)
            let limit = try pageLimit(request.limit)
            let recurses = try flag(request.recurse, "recurse")
            let (access, event) = try visibleEvent(request.roomID, request.eventID, requester)
            let end = end(of: access.rows)
            let (first, last) = backwards ? (end, StreamPosition.zero) : (.zero, end)
            let from = try resolvePosition(request.from, access, end, or: first) ?? first
            let to = try resolvePosition(request.to, access, end, or: last) ?? last
            var page = Page(start: from, limit: limit)
            let aggregation = try aggregation(access, requester)
            try fill(
                &page,
                access,
                with: request,
                to: event,
                from: backwards ? to : from,
                upTo: backwards ? from : to,
                reverse: backwards,
                recurses: recurses == true,
                ignoring: aggregation.ignored()
            )
            let events = try aggregate(&page, reverse: backwards, aggregation)
            let partition = access.rows.reader.partition
            let now = now()
            var writer = JSONWriter(reserving: 512 + page.events.count * 512)
            writer.beginObject()
            writer.key("chunk")
            writer.beginArray()
            for event in events {
                event.write(into: &writer, roomID: request.roomID, now: now)
            }
            writer.endArray()
            if page.isFull {
                let next = try pageToken(before: page.next.raw, in: partition)
                writer.member("next_batch", next)
            }
            if request.from?.isEmpty == false {
                writer.member("prev_batch", try pageToken(before: from.raw, in: partition))
            }
            if let recurses {
                writer.member("recursion_depth", recurses ? Relation.stepsMax : 0)
            }
            writer.endObject()
            return writer.finish()
        }
    }

    private func fill(
        _ page: inout Page,
        _ access: RoomAccess,
        with request: RelationsRequest,
        to event: RenderedEvent,
        from lower: StreamPosition,
        upTo upper: StreamPosition,
        reverse: Bool,
        recurses: Bool,
        ignoring ignored: Set<UserID>
    ) throws {
        guard lower < upper else { return }
        let target = StreamPosition(event.position)
        let rows = access.rows
        let keys = rows.reader.keys
        let room = rows.room.number
        var rowsLeft = settings.pageRowsMax
        var bytesLeft = settings.pageBytesMax
        var found = page
        try rows.reader.rows(
            keys.relations(room, target),
            from: keys.relation(room, target, lower),
            to: keys.relation(room, target, upper),
            reverse: reverse
        ) { key, row in
            guard let position = key.u64().map({ StreamPosition($0) }) else { return false }
            // An edit repeats the content that the redaction of its target removed.
            let isObsolete =
                event.redactedBy != nil && row.parent == target && row.kind == Relation.replacement
            let isWanted =
                try !isObsolete && (request.kind ?? row.kind) == row.kind
                && (request.type ?? row.type) == row.type && !ignored.contains(row.sender)
                && access.visible.permits(position.raw)
                && (row.parent == target || recurses && isLinked(row, to: target, in: rows))
            if found.events.count >= found.limit && isWanted || rowsLeft <= 0 || bytesLeft <= 0 {
                found.isFull = true
                return false
            }
            rowsLeft -= 1
            found.next = reverse ? position : position.next
            if isWanted, let event = try rows.event(at: position) {
                found.events.append(event)
                bytesLeft -= event.members.count
            }
            return true
        }
        page = found
    }

    /// Returns whether the chain of relations from `row` to `target` is intact. A redaction of an
    /// intermediate event breaks it.
    private func isLinked(
        _ row: RelationRow,
        to target: StreamPosition,
        in rows: RoomRows
    ) throws -> Bool {
        let keys = rows.reader.keys
        var parent = row.parent
        for _ in 0..<Relation.stepsMax where parent != target {
            guard let next = try rows.reader[keys.relation(rows.room.number, target, parent)] else {
                return false
            }
            parent = next.parent
        }
        return parent == target
    }

    private func flag(_ text: String?, _ name: String) throws(MatrixError) -> Bool? {
        switch text {
        case nil, "": return nil
        case "true": return true
        case "false": return false
        default: throw .invalidParam("\(name) must be true or false")
        }
    }

    // MARK: Threads

    /// Serves `GET /rooms/{roomId}/threads`: the thread roots, ordered by their latest visible
    /// event, newest first.
    package func threads(
        roomID: RoomID,
        include: String?,
        from: String?,
        limit: String?,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let ownOnly: Bool
            switch include {
            case nil, "", "all": ownOnly = false
            case "participated": ownOnly = true
            default: throw MatrixError.invalidParam("include must be all or participated")
            }
            let limit = try pageLimit(limit)
            let access = try access(roomID, requester)
            let end = end(of: access.rows)
            let start = try resolvePosition(from, access, end, or: end) ?? end
            let (roots, next) = try threadRoots(
                access,
                before: start,
                limit: limit,
                of: ownOnly ? requester.userID : nil,
                requester
            )
            let now = now()
            var writer = JSONWriter(reserving: 512 + roots.count * 1_024)
            writer.beginObject()
            writer.key("chunk")
            writer.beginArray()
            for root in roots { root.write(into: &writer, roomID: roomID, now: now) }
            writer.endArray()
            if let next {
                let token = try pageToken(before: next.raw, in: access.rows.reader.partition)
                writer.member("next_batch", token)
            }
            writer.endObject()
            return writer.finish()
        }
    }

    /// - Parameter member: If set, only threads that this user started or participated in are
    ///   returned.
    private func threadRoots(
        _ access: RoomAccess,
        before start: StreamPosition,
        limit: Int,
        of member: UserID?,
        _ requester: Requester
    ) throws -> (roots: [EventExtras], next: StreamPosition?) {
        let rows = access.rows
        let aggregation = try aggregation(access, requester)
        let ignored = try aggregation.ignored()
        var rowsLeft = settings.pageRowsMax
        var bytesLeft = settings.pageBytesMax
        var found: [EventExtras] = []
        var next: StreamPosition?
        /// Adds the thread whose latest visible event is at `latest`. Returns false to stop.
        func take(_ root: StreamPosition, latest: StreamPosition, isHit: inout Bool) throws -> Bool
        {
            guard found.count < limit, rowsLeft > 0, bytesLeft > 0 else {
                next = latest.next
                return false
            }
            rowsLeft -= 1
            guard access.visible.permits(root.raw), let event = try rows.event(at: root) else {
                return true
            }
            isHit =
                try member == nil || event.sender == member
                || aggregation.hasParticipated(requester.userID, in: root)
            guard isHit else { return true }
            // A thread whose root is from an ignored user is still listed, without the root's
            // content.
            let shown = ignored.contains(event.sender) ? event.emptied : event
            let completed = try aggregation.completed(shown)
            guard completed.relations?.thread != nil else { return true }
            bytesLeft -= completed.bytesWithRelations
            found.append(completed)
            return true
        }
        // The index orders threads by their latest event, so it is valid only from the position
        // after which the reader sees everything.
        let open = access.visible.readable.last.flatMap { $0.upperBound == .max ? $0 : nil }
        let indexStart = min(start, StreamPosition(open?.lowerBound ?? .max))
        try scanThreads(in: rows, from: indexStart, to: start, of: member, take)
        guard next == nil else { return (found, next) }
        var seen: Set<EventID> = []
        try access.timeline(from: .zero, to: indexStart, reverse: true) { scanned in
            guard rowsLeft > 0 else {
                next = scanned.position.next
                return false
            }
            guard let status = scanned.header?.relationStatus, !status.isRedacted,
                let relation = status.relation, relation.kind == Relation.thread,
                seen.insert(relation.eventID).inserted,
                let root = try rows.reader.location(of: relation.eventID),
                root.room == rows.room.number,
                try !hasReply(to: root.position, after: scanned.position, access)
            else {
                rowsLeft -= 1
                return true
            }
            var isHit = true
            return try take(root.position, latest: scanned.position, isHit: &isHit)
        }
        return (found, next)
    }

    /// Visits the thread index, newest first, and skips the ranges that are known to have no thread
    /// of `member`. A reply moves its thread out of such a range.
    ///
    /// - Parameter body: Clears `isHit` if `member` took no part in the thread. Returns false to stop.
    private func scanThreads(
        in rows: RoomRows,
        from lower: StreamPosition,
        to upper: StreamPosition,
        of member: UserID?,
        _ body: (_ root: StreamPosition, _ latest: StreamPosition, _ isHit: inout Bool) throws ->
            Bool
    ) throws {
        let (cache, keys, room) = (service.caches.emptyRanges, rows.reader.keys, rows.room.number)
        var empty = member.flatMap { cache.ranges(without: .threads($0), in: rows.roomID, self) }
        try empty.scan(from: lower, to: upper, reverse: true) { gap, report in
            var continues = true
            try rows.reader.rows(
                keys.threads(room),
                from: keys.thread(room, gap.lowerBound),
                to: keys.thread(room, gap.upperBound),
                reverse: true
            ) { key, root in
                guard let latest = key.u64().map({ StreamPosition($0) }) else { return false }
                var isHit = true
                continues = try body(StreamPosition(root.value), latest, &isHit)
                report(latest, isHit)
                return continues
            }
            return continues
        }
        cache.keep(empty)
    }

    /// Returns whether a thread has a visible event after `position`.
    private func hasReply(
        to root: StreamPosition,
        after position: StreamPosition,
        _ access: RoomAccess
    ) throws -> Bool {
        let (reader, room) = (access.rows.reader, access.rows.room.number)
        var hasReply = false
        try access.readable(from: position.next, to: .end, reverse: false) { lower, upper in
            try reader.rows(
                reader.keys.relations(room, root),
                from: reader.keys.relation(room, root, lower),
                to: reader.keys.relation(room, root, upper)
            ) { _, row in
                hasReply = row.kind == Relation.thread && row.parent == root
                return !hasReply
            }
            return !hasReply
        }
        return hasReply
    }
}
