import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

extension ReadView {
    /// Returns a room's section of a sync without account data, or nil if there is nothing to send.
    func section(_ request: SectionRequest) throws -> RoomSection? {
        try sectionFromTail(request) ?? sectionWithoutEvents(request) ?? sectionFromRows(request)
    }

    /// Builds the section from the state store.
    func sectionFromRows(_ request: SectionRequest) throws -> RoomSection? {
        if let section = try sharedInitialSection(request) { return section }
        guard let rows = try rows(of: request.roomID),
            var section = try section(request, rows)
        else { return nil }
        if request.filter.filter.wantsEnvelopes { try rows.addEnvelopes(to: &section) }
        return section
    }

    private func section(_ request: SectionRequest, _ rows: RoomRows) throws -> RoomSection? {
        switch request.membership {
        case .joined(let position): try joined(request, rows, settled: position)
        case .left(let last, wasIn: true): try left(request, rows, last: StreamPosition(last))
        case .left(let last, wasIn: false):
            try neverJoined(request, rows, last: StreamPosition(last))
        }
    }

    private func joined(
        _ request: SectionRequest,
        _ rows: RoomRows,
        settled account: UInt64
    ) throws -> RoomSection? {
        guard let head = try rows.reader.head(rows.room) else { return nil }
        let since = request.window.since
        let lower = since.map(StreamPosition.after) ?? .zero
        let hasEvents = head.lastPosition >= lower
        guard hasEvents || head.lastReceipt > since ?? .zero || request.isWanted else { return nil }
        // Regardless of the token, events before the reader's last member event may be hidden from
        // the reader. The room may also be ahead of the account's partition: a removed user sees
        // events up to the removal and none after it.
        let user = request.requester.userID
        let own = try rows.reader.state("m.room.member", ByteString(user), in: rows.room)
        let isIn = own.map { Membership(ofContent: $0.event.clear[...]) == .join } ?? false
        let settled = max(account, own?.position.raw ?? 0)
        let mayBeHidden = since == nil || !isIn || lower.raw <= settled
        let access = mayBeHidden ? try RoomAccess(rows, userID: user) : nil
        var upper = StreamPosition.after(request.window.until)
        if !isIn {
            upper = min(upper, access?.stateEnd ?? .zero)
            guard lower < upper else {
                return request.isExpected
                    ? request.emptySection : nil
            }
        }
        // A continuous member receives the same events as all others. The tail can still contain
        // expired messages.
        let canUseTail =
            access == nil && hasEvents && !request.fullState && head.expiredEnd <= lower
        let builder = SectionBuilder(
            request: request,
            view: self,
            rows: rows,
            access: access,
            tail: canUseTail
                ? service.caches.tails.tail(of: rows)
                    .view(from: lower, to: upper, in: rows, service.feed) : nil,
            range: lower..<max(lower, upper),
            stateEnd: isIn ? nil : upper,
            lastRelated: head.lastRelated
        )
        let page = try hasEvents ? builder.timeline() : builder.emptyTimeline
        let gap = try hasEvents ? builder.stateChanges(below: page) : []
        var section = request.emptySection
        if isIn {
            let touchesSummary =
                page.touchesSummary || gap.contains { TimelinePage.describesRoom($0.row.type) }
            if try since == nil || request.fullState || touchesSummary
                || builder.redactsSummary(page)
            {
                section.summary = try builder.summary(head)
            }
            section.ephemeral = try builder.ephemeral(head)
        }
        try builder.complete(&section, page, gap)
        guard
            try !section.isEmpty || request.isExpected || request.fullState
                || isIn && (builder.hasOwnReceipt(head) || builder.hasExpiredUnread(head))
        else { return nil }
        section.countsThreads = request.filter.filter.unreadThreadNotifications
        let unread = service.caches.unread
        let room = try unread.room(rows, head)
        section.unread = try unread.count(
            for: user,
            request.preferences,
            in: rows,
            room,
            lastReceipt: head.lastReceipt,
            member: own?.position.raw ?? 0,
            end: upper,
            tail: builder.tail,
            pool: unreadPool
        )
        builder.tail?.follow(user, since: own?.position.raw ?? 0, room)
        return section
    }

    /// Builds the section from the shared room tail if there were only messages and typing
    /// notifications since the reader's last sync. A result implies that the reader is a member.
    /// Returns nil if more must be read.
    func sectionFromTail(_ request: SectionRequest) throws -> RoomSection? {
        guard case .joined(let account) = request.membership, let since = request.window.since,
            request.window.hasNoReceipts, !request.isExpected, !request.fullState,
            !request.filter.filter.wantsEnvelopes, since < request.window.until
        else { return nil }
        let user = request.requester.userID
        let range = StreamPosition.after(since)..<StreamPosition.after(request.window.until)
        let known = service.caches.tails.tail(
            of: request.roomID,
            from: range.lowerBound,
            to: range.upperBound,
            in: self
        )
        guard let tail = known, let follower = tail.follower(user),
            range.lowerBound.raw > max(account, follower.member),
            let events = tail.events(from: range.lowerBound, to: range.upperBound),
            let first = events.first?.position, let last = events.last?.position
        else { return nil }
        // Log indexes also advance with activity in other rooms, so the span is defined by the
        // events.
        let span = first..<last.next
        let shared = tail.cached(span, request.filter).flatMap {
            $0.exceptions.contains(user) ? nil : $0
        }
        let counted = try service.caches.unread.count(
            for: user,
            request.preferences,
            follower,
            in: range,
            tail,
            lastReceipt: service.feed.lastReceipt(
                in: request.roomID,
                of: tail.rows.reader.partition
            ),
            shared: shared.map { (from: first, unread: $0.unread) }
        )
        guard let unread = counted else { return nil }
        let now = now()
        let isShareable = request.preferences.ignored.isEmpty && request.typing == nil
        var section = request.emptySection
        section.hasOnlyMessages = true
        if let shared, isShareable, shared.section.count < request.window.timelineBytes,
            now < shared.now.adding(milliseconds: RoomTail.SharedSection.lifetimeMilliseconds)
        {
            section.serialized = shared.section
        } else {
            let builder = SectionBuilder(
                request: request,
                view: self,
                rows: tail.rows,
                access: nil,
                tail: tail,
                range: range,
                stateEnd: nil
            )
            let page = try builder.timeline()
            try builder.complete(&section, page, builder.stateChanges(below: page))
            section.ephemeral = request.ephemeral { [] }
            guard !section.isEmpty else { return nil }
            if isShareable, !page.isLimited,
                let kept = try keep(section, for: request, span, events, follower, tail, at: now)
            {
                section = request.emptySection
                section.hasOnlyMessages = true
                section.serialized = kept
            }
        }
        section.countsThreads = request.filter.filter.unreadThreadNotifications
        section.unread = unread
        return section
    }

    /// Caches a section for other readers, unless it is specific to this reader.
    ///
    /// - Returns: The serialised section if it was cached.
    private func keep(
        _ section: RoomSection,
        for request: SectionRequest,
        _ span: Range<StreamPosition>,
        _ events: ArraySlice<RoomTail.Event>,
        _ follower: RoomTail.Follower,
        _ tail: RoomTail.View,
        at now: WallTime
    ) throws -> [UInt8]? {
        var exceptions: Set<UserID> = []
        for each in events {
            exceptions.insert(each.event.sender)
            for user in each.parsed?.mentionedUsers ?? [] { exceptions.insert(user) }
        }
        guard !exceptions.contains(request.requester.userID),
            let unread = try service.caches.unread.count(
                events,
                follower,
                tail,
                excluding: exceptions
            )
        else { return nil }
        let written = section.serializeSharedFields(now: now)
        tail.keep(
            RoomTail.SharedSection(
                span: span,
                filter: request.filter,
                now: now,
                section: written,
                unread: unread,
                exceptions: exceptions
            )
        )
        return written
    }

    private func left(
        _ request: SectionRequest,
        _ rows: RoomRows,
        last: StreamPosition
    ) throws -> RoomSection {
        let access = try RoomAccess(rows, userID: request.requester.userID)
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

    /// Builds the section for a rejected or withdrawn invitation. It contains only that event,
    /// because the user may not see the room's state.
    private func neverJoined(
        _ request: SectionRequest,
        _ rows: RoomRows,
        last: StreamPosition
    ) throws -> RoomSection {
        let access = try RoomAccess(rows, userID: request.requester.userID)
        var section = request.emptySection
        section.previousBatch = PageToken.before(rows.reader.partition, position: last.raw).text
        if let event = try rows.event(at: last) {
            section.appendLeaveEvent(try access.extras(event, for: request.requester))
        }
        return section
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
    let tail: RoomTail.View?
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
        if !isClosed, timelineFilter.matchesAllEvents,
            let events = tail?.events(from: range.lowerBound, to: range.upperBound)
        {
            let ignored = request.preferences.ignored
            for each in events.reversed() {
                let isWanted = ignored.isEmpty || !ignored.contains(each.event.sender)
                let shouldContinue =
                    isWanted
                    ? page.add(each.event, at: each.position)
                    : page.skip(at: each.position, cost: timelineFilter.rowCost) { nil }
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
                try rows.reader.hasStateChanges(
                    in: rows.room,
                    from: hidden.lowerBound,
                    to: hidden.upperBound
                )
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
        if usesStateAfter {
            guard tail?.events(from: range.lowerBound, to: end) == nil else { return [] }
        } else {
            guard page.isLimited, let start = page.start else { return [] }
            end = start
        }
        return try rows.reader.stateChanges(
            in: rows.room,
            from: range.lowerBound,
            to: min(end, stateEnd ?? .end)
        )
    }
}
