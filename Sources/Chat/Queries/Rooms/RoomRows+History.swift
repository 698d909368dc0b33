import Primitives
import Sync

/// Reads ranges of a room's events through the history cache.
extension RoomRows {
    /// Visits the decrypted events with `lower ≤ position < upper`, using the history cache.
    ///
    /// - Parameter body: Returns false to stop.
    /// - Returns: False if `body` stopped the scan.
    func history(
        from lower: StreamPosition,
        to upper: StreamPosition,
        reverse: Bool,
        _ histories: RoomHistoryCache,
        _ ticket: RoomHistoryCache.HistoryCacheTicket,
        _ body: (RenderedEvent) throws -> Bool
    ) throws -> Bool {
        var (start, end) = (lower, upper)
        while start < end {
            switch histories.find(from: start, to: end, reverse: reverse, ticket) {
            case .segment(let segment):
                let events = segment.events(from: start, to: end)
                if reverse {
                    for event in events.reversed() { guard try body(event) else { return false } }
                    end = segment.start
                } else {
                    for event in events { guard try body(event) else { return false } }
                    start = segment.end
                }
            case .gap(let gap):
                var shouldContinue = true
                let read = try segment(of: gap, reverse: reverse) {
                    shouldContinue = try body($0)
                    return shouldContinue
                }
                histories.keep(read, ticket)
                guard shouldContinue else { return false }
                if reverse { end = read.start } else { start = read.end }
            }
        }
        return true
    }

    /// Reads the events of a gap until `body` stops or the segment is full.
    private func segment(
        of gap: Range<StreamPosition>,
        reverse: Bool,
        _ body: (RenderedEvent) throws -> Bool
    ) throws -> RoomHistory.HistorySegment {
        var events: [RenderedEvent] = []
        var (start, end) = (gap.lowerBound, gap.upperBound)
        try timeline(from: start, to: end, reverse: reverse) { scanned in
            let isFull = events.count == RoomHistory.eventsMax
            if !isFull {
                events.append(try scanned.render())
                if try body(events[events.count - 1]) { return true }
            }
            // The segment must cover exactly the events that were read.
            if reverse {
                start = isFull ? scanned.position.next : scanned.position
            } else {
                end = isFull ? scanned.position : scanned.position.next
            }
            return false
        }
        if reverse { events.reverse() }
        return RoomHistory.HistorySegment(events, from: start, to: end)
    }
}
