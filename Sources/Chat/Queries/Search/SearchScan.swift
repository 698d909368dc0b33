import Homeserver
import MatrixModel
import Primitives

/// The hits of one request, newest first. The scan merges the rooms lazily: only the room that can
/// hold the newest remaining hit takes a step.
struct SearchScan {
    /// The work that a search in `recent` order spends on `count` after its page is full.
    private static let countingWork = 400
    /// The work after which `advance` returns, so that other users' requests can run.
    private static let sliceWork = 1_000

    /// A heap element that orders rooms by descending `bound`.
    private struct NewestFirst: Comparable {
        let room: RoomSearch

        static func == (a: Self, b: Self) -> Bool { a.room.bound == b.room.bound }
        static func < (a: Self, b: Self) -> Bool { a.room.bound > b.room.bound }
    }

    private let request: SearchRequest
    private var workMax: Int
    private var work = SearchWork()
    /// The unfinished rooms.
    private var rooms: MinHeap<NewestFirst>
    private var hits: [SearchHit] = []
    /// Where the scan began and where it is. Both are nil if there was nothing to search.
    private let start: SearchWatermark?
    private var reached: SearchWatermark?

    init(_ rooms: [RoomSearch], for request: SearchRequest, workMax: Int) {
        self.request = request
        self.workMax = workMax
        self.rooms = MinHeap(rooms.map { NewestFirst(room: $0) })
        let newest = self.rooms.first?.room
        start = request.cursor?.start ?? newest.map(Self.watermark)
        reached = start
    }

    private static func watermark(of room: RoomSearch) -> SearchWatermark {
        SearchWatermark(point: room.bound, room: room.access.rows.room.number)
    }

    private var window: SearchCursor.Window? { request.isRanked ? request.cursor?.window : nil }

    /// Scans for a short time. Returns false when the scan of this request is complete.
    mutating func advance() throws -> Bool {
        let sliceEnd = work.total + Self.sliceWork
        while let room = rooms.first?.room {
            if let last = reached, room.bound < last.point { reached = Self.watermark(of: room) }
            if let window, room.bound <= window.end { return false }
            if hits.count >= SearchRequest.hitsMax { return false }
            if let hit = room.takeHit() {
                hits.append(hit)
                reached = hit.watermark
                if !request.isRanked, hits.count == request.limit {
                    workMax = min(workMax, work.charged + Self.countingWork)
                }
            } else {
                if work.charged >= workMax || work.isOverloaded { return false }
                if work.total >= sliceEnd { return true }
                try room.step(&work)
            }
            if room.isFinished {
                rooms.popFirst()
            } else {
                // The room's bound may have decreased.
                rooms.replaceFirst(with: NewestFirst(room: room))
            }
        }
        return false
    }

    // MARK: Results

    /// The number of hits that this request and the earlier pages have verified.
    var count: Int { (request.cursor?.hitCount ?? 0) + hits.count }

    /// Whether the hits can be sorted by rank, which needs all hits of their window. A node can fail
    /// to cover a window that another node began, for example because it has no index yet. It then
    /// returns the rest in `recent` order, which lets the start of the window advance.
    private var sortsByRank: Bool {
        guard request.isRanked else { return false }
        guard let window, let next = rooms.first?.room else { return true }
        return next.bound <= window.end
    }

    /// The hits that no earlier page returned, in the order of the response.
    var results: [SearchHit] {
        let fresh = hits.filter { hit in window.map { hit.rank < $0.lastReturned } ?? true }
        return sortsByRank ? fresh.sorted { $0.rank > $1.rank } : fresh
    }

    /// Returns the cursor that follows the first `returned` of `results`, or nil at the end.
    func cursor(after returned: Int, of results: [SearchHit]) -> SearchCursor? {
        guard let start, let reached else { return nil }
        let earlier = request.cursor?.hitCount ?? 0
        guard returned < results.count else {
            if rooms.isEmpty { return nil }
            return SearchCursor(start: reached, hitCount: count, window: sortsByRank ? nil : window)
        }
        let last = results[returned - 1]
        guard sortsByRank else {
            let passed = hits.count { $0.rank.point >= last.rank.point }
            return SearchCursor(start: last.watermark, hitCount: earlier + passed, window: window)
        }
        let end = window?.end ?? (rooms.isEmpty ? SearchPoint.zero : reached.point)
        return SearchCursor(
            start: start,
            hitCount: earlier,
            window: SearchCursor.Window(end: end, lastReturned: last.rank)
        )
    }
}
