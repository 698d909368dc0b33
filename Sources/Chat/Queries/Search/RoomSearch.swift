import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import UnicodeText

/// The work of a search, in units of one short event that is decrypted and matched.
struct SearchWork {
    /// The text that counts as one more event.
    static let eventBytes = 256
    /// The cost of testing the filter of one block.
    static let blockCost = 4
    /// The additional cost of a block that contains a hit, for reading its other events.
    static let verifiedBlockCost = 32
    /// The number of events whose headers can be read for the cost of one event.
    private static let headersPerEvent = 4
    private static let unchargedMax = 100_000

    /// The work that counts towards the limit. It depends only on what the reader may see.
    var charged = 0
    /// The work that hidden text can influence: candidates that did not match, and edits. It ends a
    /// request only at a fixed, high limit, which bounds the cost of text crafted against the index.
    var uncharged = 0
    var skippedHeaders = 0

    private var allUncharged: Int { uncharged + skippedHeaders / Self.headersPerEvent }
    var total: Int { charged + allUncharged }
    var isOverloaded: Bool { allUncharged >= Self.unchargedMax }
}

/// A message that matches a search and that the reader may see.
struct SearchHit {
    let room: RoomSearch
    let rank: SearchRank

    /// The progress of a scan that has just found this hit.
    var watermark: SearchWatermark {
        SearchWatermark(point: rank.point, room: room.access.rows.room.number)
    }
}

/// A search through the visible timeline of one room, newest first and in small steps.
///
/// The index only lets a step skip events. Each hit is verified against the stored event.
final class RoomSearch {
    /// The events of one step where there is no usable block.
    private static let chunkEvents = 32

    let access: RoomAccess
    private let view: ReadView
    private let request: SearchRequest
    private let query: MessageQuery
    private let ignored: Set<UserID>
    private let edits: Aggregation

    /// All events at or above this point have been examined.
    private var reached: SearchPoint
    private var isAtEnd = false
    /// The rank of the hit at `reached`, until it is taken.
    private var pending: SearchRank?
    /// The blocks that were fetched and not yet passed, newest first.
    private var blocks: ArraySlice<SearchCandidates> = []
    /// The number of blocks to fetch next, or zero if there are no more. It starts small because a
    /// search for a common word ends in the first block.
    private var blockBatch: Int
    private var lastVerifiedBlock: Range<StreamPosition>?

    /// Returns nil if the room has no visible event below the request's cursor.
    init?(
        _ access: RoomAccess,
        for request: SearchRequest,
        _ query: MessageQuery,
        by requester: Requester,
        ignoring ignored: Set<UserID>,
        in view: ReadView
    ) throws {
        let end = view.end(of: access.rows)
        guard let start = try access.searchStart(below: request.cursor?.start, end: end) else {
            return nil
        }
        self.access = access
        self.view = view
        self.request = request
        self.query = query
        self.ignored = ignored
        edits = try view.aggregation(access, requester)
        reached = start
        blockBatch = query.tokens.contains([]) ? 0 : 2
    }

    /// The point below which all remaining hits lie. It derives from visible events only.
    var bound: SearchPoint {
        var bound = reached
        if pending != nil { bound.position = bound.position.next }
        return bound
    }

    var isFinished: Bool { isAtEnd && pending == nil }

    /// Returns the hit at which the last step stopped, once.
    func takeHit() -> SearchHit? {
        defer { pending = nil }
        return pending.map { SearchHit(room: self, rank: $0) }
    }

    /// Advances to the next hit, or to the end of one block or chunk.
    func step(_ work: inout SearchWork) throws {
        guard reached.position > .zero,
            let last = access.visible.lastReadable(atOrBefore: reached.position.raw - 1)
        else {
            isAtEnd = true
            return
        }
        let upper = StreamPosition(last).next
        let block = try block(below: upper)
        if let block, block.range.upperBound >= upper {
            try verify(block, below: upper, &work)
        } else {
            try scan(from: block?.range.upperBound ?? .zero, to: upper, &work)
        }
    }

    /// Returns the newest block that starts below `upper`, if the reader may see all events from its
    /// start onwards. Later events matter because the block contains the text of later edits.
    private func block(below upper: StreamPosition) throws -> SearchCandidates? {
        blocks = blocks.drop { $0.range.lowerBound >= upper }
        if blocks.isEmpty, blockBatch > 0 {
            var found: [SearchCandidates] = []
            try view.searchBlocks(of: access.rows, tokens: query.tokens, before: upper) {
                found.append($0)
                return found.count < blockBatch
            }
            blocks = found[...]
            blockBatch = found.count < blockBatch ? 0 : min(8 * blockBatch, 128)
        }
        guard let block = blocks.first else { return nil }
        return access.permitsAll(from: block.range.lowerBound, to: .end) ? block : nil
    }

    private func scan(
        from lower: StreamPosition,
        to upper: StreamPosition,
        _ work: inout SearchWork
    ) throws {
        var eventsLeft = Self.chunkEvents
        var isStopped = false
        work.charged += 1
        try access.timeline(from: lower, to: upper, reverse: true) { scanned in
            let cost = try examine(scanned, from: nil, &work)
            work.charged += max(cost, request.filter.rowCost)
            eventsLeft -= 1
            isStopped = pending != nil || eventsLeft == 0 || work.isOverloaded
            return !isStopped
        }
        guard !isStopped else { return }
        reached.position = lower
        isAtEnd = lower == .zero
    }

    /// Examines the candidates of a block. Unless one is a hit, the progress and the charged work
    /// are the same whatever the filter nominated, because the filter can contain hidden text.
    private func verify(
        _ block: SearchCandidates,
        below upper: StreamPosition,
        _ work: inout SearchWork
    ) throws {
        work.charged += SearchWork.blockCost
        var isStopped = false
        if !block.senders.isEmpty {
            let lower = block.range.lowerBound
            try access.rows.timeline(from: lower, to: upper, reverse: true) { scanned in
                let cost = try examine(scanned, from: block.senders, &work)
                work.skippedHeaders += request.filter.rowCost
                if pending == nil { work.uncharged += cost } else { work.charged += cost }
                isStopped = pending != nil || work.isOverloaded
                return !isStopped
            }
        }
        if pending != nil, lastVerifiedBlock != block.range {
            lastVerifiedBlock = block.range
            work.charged += SearchWork.verifiedBlockCost
        }
        guard !isStopped else { return }
        reached.time = min(reached.time, block.oldest)
        reached.position = block.range.lowerBound
    }

    /// Moves past one event, and makes it the pending hit if it matches. Returns the cost of its
    /// visible text, which is zero if the header suffices to reject the event.
    ///
    /// - Parameter senders: The only senders whose events can match, or nil for all.
    private func examine(
        _ scanned: RoomRows.ScannedEvent,
        from senders: Set<UserID>?,
        _ work: inout SearchWork
    ) throws -> Int {
        reached.position = scanned.position
        guard let header = scanned.header else { return 0 }
        reached.time = min(reached.time, header.timelineTime ?? reached.time)
        guard senders?.contains(header.senderText) ?? true, let key = SearchedKey(of: header),
            request.keys.contains(key), !header.isHidden(ignoring: ignored),
            request.filter.matchesAllEvents
                || request.filter.permits(type: header.typeText, sender: header.senderText),
            let status = header.relationStatus, !status.isRedacted,
            header.isState || status.relation?.kind != Relation.replacement
        else { return 0 }
        let event = try scanned.renderUncached()
        var bytes = event.content.count
        if request.filter.permits(content: event.content) {
            let (edit, bytesRead) = try edits.latestEdit(of: event)
            work.uncharged += bytesRead / SearchWork.eventBytes
            bytes += edit?.content.count ?? 0
            let fields = SearchFields(type: event.type, content: (edit ?? event).content)
            let text = MessageText(fields: fields.all)
            // Folding can turn one character into 18.
            bytes = max(bytes, text.length)
            let match = query.match(text)
            bytes += match.cost
            if let score = match.score { pending = SearchRank(score: score, point: reached) }
        }
        return 1 + bytes / SearchWork.eventBytes
    }
}

extension RoomAccess {
    /// Returns the point directly above the newest visible event that is below `watermark`, or nil
    /// if there is no such event. Because the point is exact, the first step of a request always
    /// passes the newest remaining event, so every request makes progress.
    fileprivate func searchStart(
        below watermark: SearchWatermark?,
        end: StreamPosition
    ) throws -> SearchPoint? {
        let partition = rows.reader.partition
        func first(
            below upper: StreamPosition,
            timeMax: WallTime = .distantFuture,
            mayScan: Bool = false
        ) throws -> SearchPoint? {
            var time = timeMax
            var found: SearchPoint?
            try timeline(from: .zero, to: upper, reverse: true) { scanned in
                time = min(time, scanned.header?.timelineTime ?? time)
                var point = SearchPoint(
                    time: time,
                    partition: partition,
                    position: scanned.position
                )
                if let watermark, point >= watermark.point { return mayScan }
                point.position = scanned.position.next
                found = point
                return false
            }
            return found
        }
        guard let watermark else { return try first(below: end) }
        if watermark.room == rows.room.number, watermark.point.partition == partition {
            return try first(
                below: min(watermark.point.position, end),
                timeMax: watermark.point.time
            )
        }
        if let newest = try first(below: end) { return newest }
        // Events from the first release are ordered only up to the clock skew between leaders, so
        // the binary search aims above the watermark and a scan finds the exact event.
        let time = watermark.point.time.adding(milliseconds: Aggregation.clockSkewMaxMilliseconds)
        return try first(below: rows.boundary(of: time, before: end), mayScan: true)
    }
}
