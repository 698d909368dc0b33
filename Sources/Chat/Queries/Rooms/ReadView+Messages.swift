import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// The unparsed parameters of `GET /rooms/{roomId}/messages`.
package struct MessagesRequest: Sendable {
    package var roomID: RoomID
    package var from: String?
    package var to: String?
    package var dir: String?
    package var limit: String?
    package var filter: String?

    package init(
        roomID: RoomID,
        from: String? = nil,
        to: String? = nil,
        dir: String? = nil,
        limit: String? = nil,
        filter: String? = nil
    ) {
        self.roomID = roomID
        self.from = from
        self.to = to
        self.dir = dir
        self.limit = limit
        self.filter = filter
    }
}

extension ReadView {
    /// Returns a page of a room's history. An empty `from` means the end for `dir=b`, and otherwise
    /// the start.
    package func messages(
        _ request: MessagesRequest,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let backwards = try isBackwards(request.dir)
            let limit = try pageLimit(request.limit)
            let filter = try eventFilter(request.filter)
            let access = try access(request.roomID, requester)
            let end = end(of: access.rows)
            // A token that cannot be located in this room excludes nothing in either direction.
            let (first, last) = backwards ? (end, StreamPosition.zero) : (.zero, end)
            let from = try resolvePosition(request.from, access, end, or: first) ?? first
            let to = try resolvePosition(request.to, access, end, or: last)
            var page = Page(start: from, limit: filter.limit.map { min($0, limit) } ?? limit)
            let aggregation = try aggregation(access, requester)
            if !filter.matchesNothing, filter.permits(room: request.roomID) {
                let lower = backwards ? to ?? .zero : from
                let upper = backwards ? from : to ?? end
                try fill(
                    &page,
                    access,
                    from: lower,
                    to: upper,
                    reverse: backwards,
                    filter,
                    ignoring: aggregation.ignored()
                )
            }
            let events = try aggregate(&page, reverse: backwards, aggregation)
            // Only an empty page omits `end`. Some clients restart pagination in an endless loop if
            // the last non-empty page lacks it.
            let stop = page.isFull || !page.events.isEmpty ? page.next : nil
            return try write(page, events, from: from, end: stop, access, filter)
        }
    }

    private func write(
        _ page: Page,
        _ events: [EventExtras],
        from: StreamPosition,
        end: StreamPosition?,
        _ access: RoomAccess,
        _ filter: EventFilter
    ) throws -> [UInt8] {
        let now = now()
        let partition = access.rows.reader.partition
        var writer = JSONWriter(reserving: 512 + page.events.count * 512)
        writer.beginObject()
        writer.key("chunk")
        writer.beginArray()
        for event in events {
            event.write(into: &writer, roomID: access.rows.roomID, now: now)
        }
        writer.endArray()
        if let end { writer.member("end", try pageToken(before: end.raw, in: partition)) }
        writer.member("start", try pageToken(before: from.raw, in: partition))
        if filter.lazyLoadMembers, let newest = page.events.map(\.position).max() {
            writer.key("state")
            writer.beginArray()
            let end = StreamPosition(newest).next
            for sender in distinctSenders(page.events) {
                let member = try access.state("m.room.member", ByteString(sender), before: end)
                guard let member else { continue }
                try access.stateExtras(member)
                    .writeState(into: &writer, roomID: access.rows.roomID, now: now)
            }
            writer.endArray()
        }
        writer.endObject()
        return writer.finish()
    }

    // MARK: Pages

    /// The events of one page in the requested order, and the start of the next page.
    struct Page {
        var events: [RenderedEvent] = []
        /// The position at which the next page starts.
        var next: StreamPosition
        var isFull = false
        /// The number of rows that were scanned to fill the page.
        var scannedRows = 0
        let limit: Int

        init(start: StreamPosition, limit: Int) {
            next = start
            self.limit = limit
        }
    }

    func fill(
        _ page: inout Page,
        _ access: RoomAccess,
        from lower: StreamPosition,
        to upper: StreamPosition,
        reverse: Bool,
        _ filter: EventFilter,
        ignoring ignored: Set<UserID>
    ) throws {
        var rowsLeft = settings.pageRowsMax
        var bytesLeft = settings.pageBytesMax
        var found = page
        func take(
            _ position: StreamPosition,
            _ event: () throws -> RenderedEvent?
        ) rethrows -> Bool {
            if found.events.count >= found.limit || rowsLeft <= 0 || bytesLeft <= 0 {
                found.isFull = true
                return false
            }
            rowsLeft -= filter.rowCost
            found.next = reverse ? position : position.next
            if let event = try event() {
                found.events.append(event)
                bytesLeft -= event.members.count
            }
            return true
        }
        let histories = service.caches.histories
        if filter.matchesAllEvents, let ticket = histories.ticket(for: access, in: self) {
            try access.readable(from: lower, to: upper, reverse: reverse) { start, end in
                try access.rows.history(
                    from: start,
                    to: end,
                    reverse: reverse,
                    histories,
                    ticket
                ) { event in
                    take(StreamPosition(event.position)) {
                        event.isUnwanted(ignoring: ignored) ? nil : event
                    }
                }
            }
        } else {
            try scan(access, from: lower, to: upper, reverse: reverse, filter) { scanned, hasURL in
                var cost = 0
                defer { rowsLeft -= cost }
                return try take(scanned.position) {
                    let isUnwanted = scanned.header?.isHidden(ignoring: ignored) ?? false
                    let event = isUnwanted ? nil : try render(scanned, filter, cost: &cost)
                    if filter.containsURL == true {
                        // Other readers and filters may accept a file that this one rejects.
                        cost = event == nil ? scanned.byteCount / 1_024 : 0
                        hasURL =
                            try event != nil || filter.permits(content: scanned.render().content)
                    }
                    return event
                }
            }
        }
        found.scannedRows += settings.pageRowsMax - rowsLeft
        page = found
    }

    /// Visits the readable events. For a filter that selects files, it skips the ranges that are
    /// known to have none, and `body` clears `hasURL` if it finds that an event has no URL.
    private func scan(
        _ access: RoomAccess,
        from lower: StreamPosition,
        to upper: StreamPosition,
        reverse: Bool,
        _ filter: EventFilter,
        _ body: (RoomRows.ScannedEvent, _ hasURL: inout Bool) throws -> Bool
    ) throws {
        var hasURL = true
        guard filter.containsURL == true else {
            try access.timeline(from: lower, to: upper, reverse: reverse) { try body($0, &hasURL) }
            return
        }
        let (cache, rows) = (service.caches.emptyRanges, access.rows)
        var empty = cache.ranges(without: .files, in: rows.roomID, self)
        try access.readable(from: lower, to: upper, reverse: reverse) { start, end in
            try empty.scan(from: start, to: end, reverse: reverse) { gap, report in
                var continues = true
                try rows.timeline(from: gap.lowerBound, to: gap.upperBound, reverse: reverse) {
                    scanned in
                    hasURL = true
                    continues = try body(scanned, &hasURL)
                    report(scanned.position, hasURL)
                    return continues
                }
                return continues
            }
        }
        cache.keep(empty)
    }

    /// Returns the event if it passes the filter. An event that is rejected by type or sender is
    /// not decrypted.
    ///
    /// - Parameter cost: In rows. It increases by one per KiB of an event that is decrypted and
    ///   then rejected, because no byte limit covers such events.
    func render(
        _ scanned: RoomRows.ScannedEvent,
        _ filter: EventFilter,
        cost: inout Int
    ) throws -> RenderedEvent? {
        if filter.matchesAllEvents { return try scanned.render() }
        if let header = scanned.header,
            !filter.permits(type: header.typeText, sender: header.senderText)
        {
            return nil
        }
        let event = try scanned.render()
        guard filter.permits(type: event.type, sender: event.sender) else { return nil }
        guard filter.permits(content: event.content) else {
            cost += event.members.count / 1_024
            return nil
        }
        return event
    }

    // MARK: Parameters

    func isBackwards(_ dir: String?) throws(MatrixError) -> Bool {
        switch dir {
        case "b": return true
        case nil, "", "f": return false
        default: throw .invalidParam("dir must be b or f")
        }
    }

    /// Parses the `limit` parameter and clamps it to the allowed range.
    ///
    /// - Parameter least: The value to which smaller limits are raised.
    func pageLimit(_ text: String?, least: Int = 1) throws(MatrixError) -> Int {
        guard let limit = try queryNumber(text, "limit") else { return settings.pageEvents }
        return max(least, min(limit, settings.pageEventsMax))
    }

    func eventFilter(_ text: String?) throws(MatrixError) -> EventFilter {
        guard let text, !text.isEmpty else { return .everything }
        do {
            let document = try JSONDocument(parsing: text, limits: JSONLimits())
            let filter = try EventFilter(parsing: document.root)
            try filter.checkIDs()
            return filter
        } catch let error as MatrixError {
            throw error
        } catch {
            throw .invalidParam("filter must be a JSON object")
        }
    }

    /// Converts a pagination token to a position. Returns nil for an empty or missing token, and
    /// `other` for a token that cannot be located in this room.
    func resolvePosition(
        _ text: String?,
        _ access: RoomAccess,
        _ end: StreamPosition,
        or other: StreamPosition
    ) throws -> StreamPosition? {
        guard let text, !text.isEmpty else { return nil }
        return try position(ofToken: text, access).map { min(end, $0) } ?? other
    }

    /// Returns the position of a token in a room, or nil if the token cannot be located there.
    ///
    /// A sync token has no position in a partition in which the user had no joined room. Such a
    /// token is located by the time at which it was issued.
    ///
    /// - Throws: `M_INVALID_PARAM` if the text is not a token.
    func position(ofToken text: String, _ access: RoomAccess) throws -> StreamPosition? {
        let end = end(of: access.rows)
        // A position within a hidden range would reveal when hidden events were sent.
        func readable(_ position: StreamPosition) -> StreamPosition {
            access.visible.firstReadable(atOrAfter: position.raw).map { StreamPosition($0) } ?? end
        }
        guard let token = PageToken(text) else {
            guard let order = service.synapseToken(text)?.order else {
                throw MatrixError.invalidParam("Invalid pagination token")
            }
            return readable(try access.rows.boundary(afterImportOrder: order, before: end))
        }
        let partition = access.rows.reader.partition
        if let known = token.position(in: partition) {
            // A token from a lost part of the log precedes all events that were sent afterwards.
            let recovery = token.recovery(of: partition)
            let end = try service.restarts().validEnd(of: partition, after: recovery)
            return min(StreamPosition(known), end)
        }
        guard case .stream(let stream) = token, let time = stream.issuedAt else { return nil }
        var position = try access.rows.boundary(of: time, before: end)
        // The account's log orders the user's member event exactly, even if the clocks differ.
        if let own = try home(of: access.userID).membership(access.userID, access.rows.roomID) {
            position =
                own.index <= stream.account
                ? max(position, own.position.next) : min(position, own.position)
        }
        return readable(position)
    }
}

/// Returns the distinct senders in the order of their first event.
func distinctSenders(_ events: some Sequence<RenderedEvent>) -> [UserID] {
    var seen: Set<UserID> = []
    return events.compactMap { seen.insert($0.sender).inserted ? $0.sender : nil }
}
