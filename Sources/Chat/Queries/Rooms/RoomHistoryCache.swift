import ChangeFeeds
import MatrixModel
import Primitives
import Projections
import Sync
import Synchronization

/// A cache of recently read, decrypted segments of room history. Users who return to a room tend to
/// scroll back through the same events.
///
/// A segment contains every event between two positions. Only a redaction or expiry changes past
/// events. The change feed tracks both as the room's last redaction, and a new one invalidates all
/// of that room's segments. The cache must be emptied when keys are destroyed.
final class RoomHistoryCache: Sendable {
    /// The validity information that a reader needs to look up or insert segments.
    struct HistoryCacheTicket: Sendable {
        let roomID: RoomID
        /// The log index of the room's last redaction, which the reader's view contains.
        fileprivate let redaction: LogIndex
        fileprivate let epoch: UInt64
    }

    private struct HistoryCacheState: Sendable {
        var rooms: [RoomID: RoomHistory] = [:]
        /// The total cost of the segments used in this generation.
        var cost = 0
        var generation = 0
        var epoch: UInt64 = 0

        /// Starts a new generation and evicts the segments that were not used in the last one.
        mutating func dropUnused() {
            for (roomID, var history) in rooms {
                history.segments.removeAll { $0.generation < generation }
                rooms[roomID] = history.segments.isEmpty ? nil : history
            }
            generation += 1
            cost = 0
        }
    }

    private let costMax: Int
    private let state = Mutex(HistoryCacheState())

    /// - Parameter bytes: The approximate memory limit.
    init(bytes: Int) { costMax = bytes / 2 }

    /// Returns a ticket for events that are decrypted after this call. Returns nil if the view and
    /// the change feed may disagree about the room's last redaction.
    func ticket(for access: RoomAccess, in view: ReadView) -> HistoryCacheTicket? {
        guard let redaction = access.changeIndexes?.lastRedaction,
            redaction <= view.applied(access.rows.reader.partition)
        else { return nil }
        let epoch = state.withLock { $0.epoch }
        return HistoryCacheTicket(roomID: access.rows.roomID, redaction: redaction, epoch: epoch)
    }

    /// Returns the cached segment or the gap with which a scan between two positions begins.
    func find(
        from start: StreamPosition,
        to end: StreamPosition,
        reverse: Bool,
        _ ticket: HistoryCacheTicket
    ) -> RoomHistory.Found {
        state.withLock { state in
            guard let room = state.rooms.index(forKey: ticket.roomID),
                state.rooms.values[room].redaction == ticket.redaction
            else { return .gap(start..<end) }
            let generation = state.generation
            return state.rooms.values[room].find(
                from: start,
                to: end,
                reverse: reverse,
                generation: generation,
                &state.cost
            )
        }
    }

    func keep(_ segment: RoomHistory.HistorySegment, _ ticket: HistoryCacheTicket) {
        state.withLock { state in
            guard state.epoch == ticket.epoch, segment.start < segment.end,
                !segment.events.isEmpty || state.rooms[ticket.roomID] != nil
            else { return }
            let generation = state.generation
            state.rooms[ticket.roomID, default: RoomHistory(redaction: ticket.redaction)]
                .keep(segment, asOf: ticket.redaction, generation: generation, &state.cost)
            if state.cost > costMax { state.dropUnused() }
        }
    }

    func removeAll() {
        state.withLock { $0 = HistoryCacheState(epoch: $0.epoch + 1) }
    }
}

/// The cached history segments of one room.
struct RoomHistory: Sendable {
    struct HistorySegment: Sendable {
        fileprivate(set) var start: StreamPosition
        fileprivate(set) var end: StreamPosition
        /// Oldest first.
        private(set) var events: [RenderedEvent]
        private(set) var cost: Int
        /// The generation in which the segment was last used.
        fileprivate(set) var generation = 0

        init(_ events: [RenderedEvent], from start: StreamPosition, to end: StreamPosition) {
            self.start = start
            self.end = end
            self.events = events
            cost = events.reduce(128) { $0 + $1.cost }
        }

        func events(
            from lower: StreamPosition,
            to upper: StreamPosition
        ) -> ArraySlice<RenderedEvent> {
            events[index(of: lower)..<index(of: upper)]
        }

        /// Returns the index of the first event at or after `point`.
        private func index(of point: StreamPosition) -> Int {
            if point <= start { return 0 }
            if point >= end { return events.count }
            var (low, high) = (0, events.count)
            while low < high {
                let middle = (low + high) / 2
                if events[middle].position < point.raw { low = middle + 1 } else { high = middle }
            }
            return low
        }

        /// Returns whether `next` can be appended. Pages start at arbitrary positions, so without
        /// merging there would be many short segments.
        fileprivate func joins(_ next: HistorySegment) -> Bool {
            end == next.start
                && (events.isEmpty || next.events.isEmpty
                    || events.count + next.events.count <= RoomHistory.eventsMax)
        }

        fileprivate mutating func join(_ next: HistorySegment) {
            end = next.end
            events += next.events
            cost += next.cost
        }
    }

    enum Found {
        case segment(HistorySegment)
        /// The first part of the requested range is not cached.
        case gap(Range<StreamPosition>)
    }

    /// The maximum number of events in a segment, which is the unit of eviction.
    static let eventsMax = 128

    private(set) var redaction: LogIndex
    /// The segments, sorted and non-overlapping.
    fileprivate(set) var segments: [HistorySegment] = []

    init(redaction: LogIndex) { self.redaction = redaction }

    /// Returns the index of the first segment that ends after `point`.
    private func index(after point: StreamPosition) -> Int {
        var (low, high) = (0, segments.count)
        while low < high {
            let middle = (low + high) / 2
            if segments[middle].end <= point { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// - Parameter cost: The total cost of the segments used in this generation.
    fileprivate mutating func find(
        from start: StreamPosition,
        to end: StreamPosition,
        reverse: Bool,
        generation: Int,
        _ cost: inout Int
    ) -> Found {
        var index = index(after: reverse ? end : start)
        if reverse {
            if index == segments.count || segments[index].start >= end { index -= 1 }
            guard index >= 0 else { return .gap(start..<end) }
            let known = segments[index].end
            if known < end { return .gap(max(start, known)..<end) }
        } else {
            guard index < segments.count else { return .gap(start..<end) }
            let known = segments[index].start
            if known > start { return .gap(start..<min(end, known)) }
        }
        use(index, generation, &cost)
        return .segment(segments[index])
    }

    private mutating func use(_ index: Int, _ generation: Int, _ cost: inout Int) {
        guard segments[index].generation != generation else { return }
        segments[index].generation = generation
        cost += segments[index].cost
    }

    fileprivate mutating func keep(
        _ segment: HistorySegment,
        asOf redaction: LogIndex,
        generation: Int,
        _ cost: inout Int
    ) {
        guard self.redaction <= redaction else { return }
        if self.redaction < redaction { self = RoomHistory(redaction: redaction) }
        let index = index(after: segment.start)
        // If another reader has already cached an overlapping segment, that segment is retained.
        guard index == segments.count || segments[index].start >= segment.end else { return }
        if index > 0, segments[index - 1].joins(segment) {
            use(index - 1, generation, &cost)
            segments[index - 1].join(segment)
        } else if index < segments.count, segment.joins(segments[index]) {
            use(index, generation, &cost)
            var joined = segment
            joined.generation = generation
            joined.join(segments[index])
            segments[index] = joined
        } else {
            guard !segment.events.isEmpty else { return }
            segments.insert(segment, at: index)
            segments[index].generation = generation
        }
        cost += segment.cost
    }
}
