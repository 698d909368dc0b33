import Homeserver
import MatrixModel
import Primitives
import Projections
import Sync
import UnicodeText

/// A builder of the `room_events` object of a search response, with a limit on its size.
struct SearchResponse {
    /// The cost of a row that was scanned for context, in equivalent bytes.
    private static let rowBytes = 32
    /// The cost of a code point that was searched for highlights, in equivalent bytes.
    private static let highlightBytes = 32
    private static let highlightsMax = 100

    private let request: SearchRequest
    private let query: MessageQuery
    private let requester: Requester
    private let view: ReadView
    private let now: WallTime

    private var results = JSONWriter(reserving: 8_192)
    private var state = JSONWriter()
    private var scannedRows = 0
    private var highlightedLength = 0
    private var aggregations: [RoomID: Aggregation] = [:]
    private var highlights: [ByteString] = []
    private var returned: [(roomID: RoomID, sender: UserID, eventID: EventID)] = []

    init(
        for request: SearchRequest,
        _ query: MessageQuery,
        by requester: Requester,
        in view: ReadView
    ) {
        self.request = request
        self.query = query
        self.requester = requester
        self.view = view
        now = view.now()
        results.beginArray()
        state.beginObject()
    }

    var resultCount: Int { returned.count }

    /// Whether the response takes no further result. It always takes the first one.
    var isFull: Bool {
        let work = scannedRows * Self.rowBytes + highlightedLength * Self.highlightBytes
        let bytes = results.bytes.count + state.bytes.count + work
        return !returned.isEmpty && bytes >= view.settings.pageBytesMax
    }

    mutating func add(_ hit: SearchHit) throws {
        let access = hit.room.access
        let roomID = access.rows.roomID
        guard let event = try access.rows.event(at: hit.rank.point.position) else {
            throw ReadFailure.decryptionFailed(roomID.raw)
        }
        let aggregation = try aggregations[roomID] ?? view.aggregation(access, requester)
        if aggregations.updateValue(aggregation, forKey: roomID) == nil, request.includesState {
            try addState(access)
        }
        let result = try aggregation.completed(event)
        results.beginObject()
        if let context = request.context { try add(context, around: event, access, aggregation) }
        results.key("rank")
        results.double(hit.rank.score)
        results.key("result")
        result.write(into: &results, roomID: roomID, now: now)
        results.endObject()
        returned.append((roomID, event.sender, event.eventID))
        addHighlights(in: result.relations?.replacement?.event ?? event)
    }

    private mutating func addHighlights(in event: RenderedEvent) {
        guard highlights.count < Self.highlightsMax else { return }
        let fields = SearchFields(type: event.type, content: event.content)
        for field in fields.all {
            highlightedLength += field.unicodeScalars.prefix(MessageQuery.highlightedMax).count
        }
        for text in query.highlights(in: fields.all).map({ ByteString($0) })
        where highlights.count < Self.highlightsMax && !highlights.contains(text) {
            highlights.append(text)
        }
    }

    private mutating func addState(_ access: RoomAccess) throws {
        let roomID = access.rows.roomID
        state.key(roomID)
        state.beginArray()
        try access.state(before: access.stateEnd ?? .end, .everything) {
            try access.stateExtras($0).writeState(into: &state, roomID: roomID, now: now)
            return true
        }
        state.endArray()
    }

    // MARK: Context

    private mutating func add(
        _ context: SearchRequest.Context,
        around event: RenderedEvent,
        _ access: RoomAccess,
        _ aggregation: Aggregation
    ) throws {
        let position = StreamPosition(event.position)
        var before = ReadView.Page(start: position, limit: context.before)
        var after = ReadView.Page(start: position.next, limit: context.after)
        results.key("context")
        results.beginObject()
        results.key("events_after")
        try add(&after, reverse: false, access, aggregation)
        results.key("events_before")
        try add(&before, reverse: true, access, aggregation)
        let partition = access.rows.reader.partition
        results.member("end", try view.pageToken(before: after.next.raw, in: partition))
        results.member("start", try view.pageToken(before: before.next.raw, in: partition))
        if context.includesProfiles {
            let end = StreamPosition((after.events.last ?? event).position).next
            try addProfiles(of: before.events + [event] + after.events, before: end, access)
        }
        results.endObject()
    }

    /// Fills a page with the neighbours of a result, and writes them as an array.
    private mutating func add(
        _ page: inout ReadView.Page,
        reverse: Bool,
        _ access: RoomAccess,
        _ aggregation: Aggregation
    ) throws {
        let start = page.next
        if page.limit > 0 {
            try view.fill(
                &page,
                access,
                from: reverse ? .zero : start,
                to: reverse ? start : view.end(of: access.rows),
                reverse: reverse,
                .everything,
                ignoring: aggregation.ignored()
            )
        }
        scannedRows += page.scannedRows
        results.beginArray()
        for event in try view.aggregate(&page, reverse: reverse, aggregation) {
            event.write(into: &results, roomID: access.rows.roomID, now: now)
        }
        results.endArray()
    }

    private mutating func addProfiles(
        of events: [RenderedEvent],
        before end: StreamPosition,
        _ access: RoomAccess
    ) throws {
        results.key("profile_info")
        results.beginObject()
        for sender in distinctSenders(events) {
            guard let member = try access.state("m.room.member", ByteString(sender), before: end),
                let content = try? JSONDocument(parsing: member.content).root
            else { continue }
            results.key(sender)
            results.beginObject()
            if let url = StateField.memberAvatar.value(in: content) {
                results.member("avatar_url", url)
            }
            if let name = StateField.displayName.value(in: content) {
                results.member("displayname", name)
            }
            results.endObject()
        }
        results.endObject()
    }

    // MARK: Output

    mutating func finish(count: Int, next: SearchCursor?) -> [UInt8] {
        results.endArray()
        state.endObject()
        var writer = JSONWriter(reserving: results.bytes.count + state.bytes.count + 512)
        writer.beginObject()
        writer.member("count", count)
        if !request.groupings.isEmpty {
            writer.key("groups")
            writer.beginObject()
            for grouping in SearchRequest.Grouping.allCases
            where request.groupings.contains(grouping) {
                writeGroups(by: grouping, into: &writer)
            }
            writer.endObject()
        }
        writer.key("highlights")
        writer.beginArray()
        for text in highlights { writer.string(text) }
        writer.endArray()
        if let next { writer.member("next_batch", next.text) }
        writer.member("results", raw: results.bytes)
        if request.includesState { writer.member("state", raw: state.bytes) }
        writer.endObject()
        return writer.finish()
    }

    /// Writes the groups in the order of their first results.
    private func writeGroups(by grouping: SearchRequest.Grouping, into writer: inout JSONWriter) {
        var names: [ByteString] = []
        var groups: [ByteString: [EventID]] = [:]
        for result in returned {
            let name = grouping == .room ? ByteString(result.roomID) : ByteString(result.sender)
            if groups[name] == nil { names.append(name) }
            groups[name, default: []].append(result.eventID)
        }
        writer.key(grouping.rawValue)
        writer.beginObject()
        for (index, name) in names.enumerated() {
            writer.key(name)
            writer.beginObject()
            writer.member("order", index + 1)
            writer.key("results")
            writer.beginArray()
            for eventID in groups[name] ?? [] { writer.string(eventID) }
            writer.endArray()
            writer.endObject()
        }
        writer.endObject()
    }
}
