import ChangeFeeds
import Homeserver
import Keyspace
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

extension ReadView {
    /// A room's section of a sync, account data aside; nil when there is nothing to tell.
    func section(_ request: SectionRequest) throws -> RoomSection? {
        try followed(request) ?? unfollowed(request)
    }

    /// The same for what is not `followed`.
    func unfollowed(_ request: SectionRequest) throws -> RoomSection? {
        if let section = try welcomed(request) { return section }
        guard let rows = try rows(of: request.roomID),
            var section = try section(request, rows)
        else { return nil }
        if request.filter.filter.wantsEnvelopes { try rows.addEnvelopes(to: &section) }
        return section
    }

    private func section(_ request: SectionRequest, _ rows: RoomRows) throws -> RoomSection? {
        switch request.standing {
        case .joined(let position): try joined(request, rows, settled: position)
        case .left(let last, wasIn: true): try left(request, rows, last: StreamPosition(last))
        case .left(let last, wasIn: false): try neverIn(request, rows, last: StreamPosition(last))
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
        // Whatever a token says: what lies before the reader's own last member event may not all
        // be theirs to see. And the room may know already what the account will hear: who was put
        // out sees what was said up to that, and nothing after.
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
        // Who was in all along is told what all others are.
        let isAlike = access == nil && hasEvents && !request.fullState
        let builder = SectionBuilder(
            request: request,
            view: self,
            rows: rows,
            access: access,
            tail: isAlike
                ? service.opened.tails.tail(of: rows)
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
            if since == nil || request.fullState || touchesSummary {
                section.summary = try builder.summary(head)
            }
            section.ephemeral = try builder.ephemeral(head)
        }
        try builder.complete(&section, page, gap)
        guard !section.isEmpty || request.isExpected || request.fullState else { return nil }
        section.countsThreads = request.filter.filter.unreadThreadNotifications
        let unread = service.opened.unread
        let room = try unread.room(rows, head)
        section.unread = try unread.count(
            for: user,
            request.wishes,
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

    /// The same where there were but messages since the reader was last told something: those are all that is
    /// read, and once for everybody. Who is told so is in the room. Nil where it takes more.
    func followed(_ request: SectionRequest) throws -> RoomSection? {
        guard case .joined(let account) = request.standing, let since = request.window.since,
            request.window.hasNoReceipts, !request.isWanted,
            !request.filter.filter.wantsEnvelopes, since < request.window.until
        else { return nil }
        let user = request.requester.userID
        let range = StreamPosition.after(since)..<StreamPosition.after(request.window.until)
        let known = service.opened.tails.tail(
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
        // Log indexes go on while others talk elsewhere: what counts is the events.
        let span = first..<last.next
        let told = tail.told(span, request.filter).flatMap {
            $0.exceptions.contains(user) ? nil : $0
        }
        let counted = try service.opened.unread.count(
            for: user,
            request.wishes,
            follower,
            in: range,
            tail,
            lastReceipt: service.feed.lastReceipt(
                in: request.roomID,
                of: tail.rows.reader.partition
            ),
            usual: told.map { (from: first, unread: $0.unread) }
        )
        guard let unread = counted else { return nil }
        let now = now()
        let isUsual = request.wishes.ignored.isEmpty
        var section = request.emptySection
        section.isTalk = true
        if let told, isUsual, told.section.count < request.window.timelineBytes,
            now < told.now.adding(milliseconds: RoomTail.Told.goodMilliseconds)
        {
            section.told = told.section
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
            guard !section.isEmpty else { return nil }
            if isUsual, !page.isLimited,
                let kept = try keep(section, for: request, span, events, follower, tail, at: now)
            {
                section = request.emptySection
                section.isTalk = true
                section.told = kept
            }
        }
        section.countsThreads = request.filter.filter.unreadThreadNotifications
        section.unread = unread
        return section
    }

    /// Keeps for others what one was told, unless it is theirs alone.
    /// - Returns: It as it is written.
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
            for user in each.judged?.mentionedUsers ?? [] { exceptions.insert(user) }
        }
        guard !exceptions.contains(request.requester.userID),
            let unread = try service.opened.unread.count(events, follower, tail, but: exceptions)
        else { return nil }
        let written = section.written(now: now)
        tail.keep(
            RoomTail.Told(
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
            stateEnd: min(last.next, access.stateEnd ?? last.next)
        )
        let page = try builder.timeline()
        var section = request.emptySection
        try builder.complete(&section, page, builder.stateChanges(below: page))
        // A ban, or an invitation refused, after they had left: theirs to know, if not by being in the room.
        if !access.visible.permits(last.raw), let event = try rows.event(at: last) {
            section.tellLast(try access.extras(event, for: request.requester))
        }
        return section
    }

    /// An invitation refused or taken back. All there is to tell is that; the state of the room is
    /// not theirs to know.
    private func neverIn(
        _ request: SectionRequest,
        _ rows: RoomRows,
        last: StreamPosition
    ) throws -> RoomSection {
        let access = try RoomAccess(rows, userID: request.requester.userID)
        var section = request.emptySection
        section.previousBatch = PageToken.before(rows.reader.partition, position: last.raw).text
        if let event = try rows.event(at: last) {
            section.tellLast(try access.extras(event, for: request.requester))
        }
        return section
    }
}

extension RoomSection {
    /// The member event by which the reader is out: part of the state for who reads none from timelines.
    fileprivate mutating func tellLast(_ event: EventExtras) {
        timeline.append(event)
        guard form.isAfter, let stateKey = event.event.stateKey else { return }
        state.removeAll { $0.event.type == event.event.type && $0.event.stateKey == stateKey }
        state.append(event)
    }
}

/// Makes one section: the timeline first, then the state that belongs to it.
struct SectionBuilder {
    let request: SectionRequest
    let view: ReadView
    let rows: RoomRows
    /// Nil for somebody who was in all along: everything in the range may be seen.
    let access: RoomAccess?
    /// The range as others read it too; nil where it has to be read for this one.
    let tail: RoomTail.View?
    let range: Range<StreamPosition>
    /// No state is told as it stood after this; nil for a reader who is in.
    let stateEnd: StreamPosition?
    /// `RoomHeadRow.lastRelated`, where it is known.
    var lastRelated: StreamPosition?

    typealias StateChange = (position: StreamPosition, row: StateLogRow)

    var filter: SyncFilter { request.filter.filter }
    var user: UserID { request.requester.userID }
    var isNew: Bool { request.window.since == nil }
    /// As it stands after the timeline, not before it.
    var tellsStateAfter: Bool { request.filter.stateForm.isAfter }

    // MARK: Timeline

    var emptyTimeline: TimelinePage {
        let settings = view.settings
        let usual =
            switch request.standing {
            case .joined where isNew: settings.firstTimelineEvents
            case .joined, .left: settings.laterTimelineEvents
            }
        return TimelinePage(
            limit: filter.timeline.limit ?? usual,
            bytes: min(request.window.timelineBytes, settings.pageBytesMax),
            rows: settings.pageRowsMax
        )
    }

    func timeline() throws -> TimelinePage {
        var page = emptyTimeline
        let wishes = filter.timeline
        let isClosed = wishes.isClosed || !wishes.permits(room: rows.roomID)
        if !isClosed, wishes.isOpen,
            let events = tail?.events(from: range.lowerBound, to: range.upperBound)
        {
            let ignored = request.wishes.ignored
            for each in events.reversed() {
                let isWanted = ignored.isEmpty || !ignored.contains(each.event.sender)
                let goesOn =
                    isWanted
                    ? page.add(each.event, at: each.position)
                    : page.pass(at: each.position, cost: wishes.rowCost) { nil }
                guard goesOn else { break }
            }
            return page.finished()
        }
        func take(_ passing: RoomRows.Passing) throws -> Bool {
            guard let glance = passing.glance else { return true }
            var cost = wishes.rowCost
            if !isClosed, wants(glance, wishes),
                let event = try view.render(passing, wishes, cost: &cost)
            {
                return page.add(event, at: passing.position)
            }
            return try page.pass(at: passing.position, cost: cost) {
                try glance.isState ? passing.render() : nil
            }
        }
        guard let access else {
            try rows.timeline(from: range.lowerBound, to: range.upperBound, reverse: true, take)
            return page.finished()
        }
        // Whoever comes in learns the state that was set while they could not see. It is part of
        // what stood before the timeline, which therefore begins behind that.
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

    /// As far as it shows without opening the event.
    private func wants(_ glance: EventGlance, _ wishes: EventFilter) -> Bool {
        guard wishes.isOpen || wishes.permits(type: glance.typeText, sender: glance.senderText)
        else { return false }
        return !glance.isUnwanted(ignoring: request.wishes.ignored)
    }

    /// What state changed between the token and the place whose state is told: where that is the timeline's
    /// start, only what the timeline does not reach back to.
    func stateChanges(below page: TimelinePage) throws -> [StateChange] {
        guard !isNew else { return [] }
        var end = range.upperBound
        if tellsStateAfter {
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
