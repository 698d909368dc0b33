import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

extension ReadView {
    /// Builds a room's section without account data from the state store. Returns nil if there is
    /// nothing to send.
    ///
    /// - Parameter rows: The result of `rows(for:)`, if the caller has it.
    func sectionFromRows(_ request: SectionRequest, _ rows: RoomRows? = nil) throws -> RoomSection?
    {
        guard let rows = try rows ?? self.rows(for: request),
            var section = try section(request, rows)
        else { return nil }
        if request.filter.filter.wantsEnvelopes { try rows.addEnvelopes(to: &section) }
        if usesRoomTails { service.counters.countSection(.rows) }
        return section
    }

    private func section(_ request: SectionRequest, _ rows: RoomRows) throws -> RoomSection? {
        switch request.membership {
        case .joined(let position): return try joined(request, rows, settled: position)
        case .left(let last, let wasIn):
            let access = try RoomAccess(rows, userID: request.requester.userID, in: self)
            return try wasIn && access.visible.hasEverJoined
                ? left(request, access, last: StreamPosition(last))
                : departure(request, access, last: StreamPosition(last))
        }
    }

    private func joined(
        _ request: SectionRequest,
        _ rows: RoomRows,
        settled account: UInt64
    ) throws -> RoomSection? {
        guard let head = try rows.head() else { return nil }
        let since = request.window.since
        let lower = since.map(StreamPosition.after) ?? .zero
        let hasEvents = head.lastPosition >= lower
        guard hasEvents || head.lastReceipt > since ?? .zero || request.isWanted else { return nil }
        // Regardless of the token, events before the reader's last member event may be hidden from
        // the reader. The room may also be ahead of the account's partition: a removed user sees
        // events up to the removal and none after it.
        let user = request.requester.userID
        var access = since == nil ? try RoomAccess(rows, userID: user, in: self) : nil
        let own = try since == nil ? access?.memberships.last : rows.currentMembership(of: user)
        let (isIn, member) = (own?.value == .join, own?.position ?? 0)
        if access == nil, !isIn || lower.raw <= max(account, member) {
            access = try RoomAccess(rows, userID: user, in: self)
        }
        var upper = StreamPosition.after(request.window.until)
        if !isIn {
            // A sliding sync sends such a room when the account's partition has the removal.
            if since == nil, request.filter.required != nil { return nil }
            upper = min(upper, access?.stateEnd ?? .zero)
            guard lower < upper else {
                return request.isExpected
                    ? request.emptySection : nil
            }
        }
        let builder = SectionBuilder(
            request: request,
            view: self,
            rows: rows,
            access: access,
            tail: nil,
            range: lower..<max(lower, upper),
            stateEnd: isIn ? nil : upper,
            lastRelated: head.lastRelated
        )
        guard var section = try builder.joinedSection(head) else { return nil }
        // A removed user has no unread events. A count that ends at the removal would also miss
        // later redactions if it continued from the cache.
        guard isIn else {
            section.unread = UnreadCounts()
            return section
        }
        section.unread = try unread(request, rows, head, access, member: member, section: section)
        return section
    }

    /// Returns the unread counts of a joined reader at the end of the window.
    ///
    /// - Parameter member: The position of the reader's member event.
    private func unread(
        _ request: SectionRequest,
        _ rows: RoomRows,
        _ head: RoomHeadRow,
        _ access: RoomAccess?,
        member: UInt64,
        section: RoomSection
    ) throws -> UnreadCounts {
        let counter = usesRoomTails ? service.caches.unread : UnreadCounter(settings)
        let (user, end) = (request.requester.userID, StreamPosition.after(request.window.until))
        let room = try counter.room(rows, head)
        // Evaluating the default rules for all members at once pays off only in a large room.
        if let access, rows.copy != nil, head.lastPosition < end,
            head.counts.members > InitialSyncRoom.Scope.fewMembersMax
        {
            return try counter.count(
                for: user,
                request.preferences,
                in: rows,
                room,
                head,
                access.memberships,
                end: end,
                pool: unreadPool,
                section: section
            )
        }
        return try counter.count(
            for: user,
            request.preferences,
            in: rows,
            room,
            lastReceipt: head.lastReceipt,
            member: member,
            end: end,
            pool: unreadPool,
            section: section
        )
    }

    private func left(
        _ request: SectionRequest,
        _ access: RoomAccess,
        last: StreamPosition
    ) throws -> RoomSection {
        let rows = access.rows
        let lower = request.window.since.map(StreamPosition.after) ?? .zero
        let builder = SectionBuilder(
            request: request,
            view: self,
            rows: rows,
            access: access,
            tail: nil,
            range: lower..<max(lower, last.next),
            stateEnd: min(last.next, access.stateEnd ?? (access.isJoined ? .end : .zero))
        )
        let page = try builder.timeline()
        var section = request.emptySection
        try builder.complete(&section, page, builder.stateChanges(below: page))
        // A ban or a rejected invitation after the user left is sent, although history visibility
        // would hide it.
        if !access.visible.permits(last.raw), let event = try rows.event(at: last) {
            section.appendLeaveEvent(try access.extras(event, for: request.requester))
        }
        return section
    }

    /// Builds a section with only the user's last member event, such as a rejected invitation. It is
    /// for users who may not see the room's history and state.
    private func departure(
        _ request: SectionRequest,
        _ access: RoomAccess,
        last: StreamPosition
    ) throws -> RoomSection {
        let rows = access.rows
        var section = request.emptySection
        section.previousBatch = try pageToken(before: last.raw, in: rows.reader.partition)
        if let event = try rows.event(at: last) {
            section.appendLeaveEvent(try access.extras(event, for: request.requester))
        }
        return section
    }
}

extension RoomRows {
    fileprivate func currentMembership(
        of user: UserID
    ) throws -> VisibilityTimeline.Change<Membership>? {
        try reader.state("m.room.member", ByteString(user), in: room).map {
            .init(at: $0.position.raw, Membership(ofContent: $0.event.clear[...]))
        }
    }
}

extension RoomSection {
    /// Appends the member event with which the reader left. It is also added to the state for
    /// clients that do not take state from the timeline.
    fileprivate mutating func appendLeaveEvent(_ event: EventExtras) {
        timeline.append(event)
        guard form.isAfter, let stateKey = event.event.stateKey else { return }
        state.removeAll { $0.event.type == event.event.type && $0.event.stateKey == stateKey }
        state.append(event)
    }
}

/// A builder of one room's section of a sync. It reads the timeline first, and then the matching
/// state.
struct SectionBuilder {
    let request: SectionRequest
    let view: ReadView
    let rows: RoomRows
    /// Nil if the reader was a member throughout and may see the whole range.
    let access: RoomAccess?
    /// The shared tail that covers the range, or nil if the rows must be read for this reader.
    let tail: RoomTail?
    let range: Range<StreamPosition>
    /// No state from after this position is sent. Nil if the reader is joined.
    let stateEnd: StreamPosition?
    /// `RoomHeadRow.lastRelated`, if it has been loaded.
    var lastRelated: StreamPosition?

    typealias StateChange = (position: StreamPosition, row: StateLogRow)

    var filter: SyncFilter { request.filter.filter }
    var user: UserID { request.requester.userID }
    var isNew: Bool { request.window.since == nil }
    /// Whether the state is as of the end of the timeline instead of its start.
    var usesStateAfter: Bool { request.filter.stateForm.isAfter }

    /// Builds a section for `rooms.join` without unread counts. Returns nil if there is nothing to
    /// send.
    func joinedSection(_ head: RoomHeadRow) throws -> RoomSection? {
        let (isIn, hasEvents) = (stateEnd == nil, head.lastPosition >= range.lowerBound)
        let page = try hasEvents ? timeline() : emptyTimeline
        let gap = try hasEvents ? stateChanges(below: page) : []
        var section = request.emptySection
        if isIn {
            let touchesSummary =
                page.touchesSummary || gap.contains { TimelinePage.describesRoom($0.row.type) }
            if try isNew || request.fullState || touchesSummary || redactsSummary(page) {
                section.summary = try summary(head)
            }
            section.ephemeral = try ephemeral(head)
        }
        try complete(&section, page, gap)
        guard
            try !section.isEmpty || request.isExpected || request.fullState
                || isIn && (hasOwnReceipt(head) || hasExpiredUnread(head))
        else { return nil }
        section.countsThreads = filter.unreadThreadNotifications
        return section
    }

    // MARK: Timeline

    var emptyTimeline: TimelinePage {
        let settings = view.settings
        let defaultLimit =
            switch request.membership {
            case .joined where isNew: settings.firstTimelineEvents
            case .joined, .left: settings.laterTimelineEvents
            }
        return TimelinePage(
            limit: filter.timeline.limit ?? defaultLimit,
            bytes: min(request.window.timelineBytes, settings.pageBytesMax),
            rows: settings.pageRowsMax
        )
    }

    func timeline() throws -> TimelinePage {
        var page = emptyTimeline
        let timelineFilter = filter.timeline
        let isClosed = timelineFilter.matchesNothing || !timelineFilter.permits(room: rows.roomID)
        if timelineFilter.containsURL == nil,
            let events = tail?.events(from: range.lowerBound, to: range.upperBound)
        {
            let ignored = request.preferences.ignored
            for each in events.reversed() {
                let event = each.event
                let isWanted =
                    !isClosed && timelineFilter.permits(type: event.type, sender: event.sender)
                    && !event.isUnwanted(ignoring: ignored)
                let shouldContinue =
                    isWanted
                    ? page.add(event, at: each.position)
                    : page.skip(at: each.position, cost: timelineFilter.rowCost) {
                        event.isState ? event : nil
                    }
                guard shouldContinue else { break }
            }
            return page.finished()
        }
        func take(_ scanned: RoomRows.ScannedEvent) throws -> Bool {
            guard let header = scanned.header else { return true }
            var cost = timelineFilter.rowCost
            if !isClosed, wants(header, timelineFilter),
                let event = try view.render(scanned, timelineFilter, cost: &cost)
            {
                return page.add(event, at: scanned.position)
            }
            return try page.skip(at: scanned.position, cost: cost) {
                try header.isState ? scanned.render() : nil
            }
        }
        guard let access else {
            try rows.timeline(from: range.lowerBound, to: range.upperBound, reverse: true, take)
            return page.finished()
        }
        // A joining user must receive the state that was set during a hidden range. It is sent as
        // state before the timeline, so the timeline starts after that range.
        func jumps(_ hidden: Range<StreamPosition>) throws -> Bool {
            guard hidden.lowerBound < access.stateEnd ?? .end,
                try rows.hasStateChanges(in: hidden)
            else { return true }
            page.stop(above: hidden.upperBound)
            return false
        }
        try access.timeline(
            from: range.lowerBound,
            to: range.upperBound,
            reverse: true,
            jump: jumps,
            take
        )
        return page.finished()
    }

    /// Applies the checks that are possible without decrypting the event.
    private func wants(_ header: EventHeaderView, _ timelineFilter: EventFilter) -> Bool {
        guard
            timelineFilter.matchesAllEvents
                || timelineFilter.permits(type: header.typeText, sender: header.senderText)
        else { return false }
        return !header.isHidden(ignoring: request.preferences.ignored)
    }

    /// Returns the state changes between the token and the position of the section's state. If that
    /// is the start of the timeline, these are only the changes in the gap.
    func stateChanges(below page: TimelinePage) throws -> [StateChange] {
        guard !isNew else { return [] }
        var end = range.upperBound
        if !usesStateAfter {
            guard page.isLimited, let start = page.start else { return [] }
            end = start
        }
        if let tail {
            return tail.stateEvents(in: range.lowerBound..<end).map {
                ($0.position, StateLogRow(type: $0.event.type, stateKey: $0.event.stateKey ?? ""))
            }
        }
        return try rows.reader.stateChanges(
            in: rows.room,
            from: range.lowerBound,
            to: min(end, stateEnd ?? .end)
        )
    }
}
