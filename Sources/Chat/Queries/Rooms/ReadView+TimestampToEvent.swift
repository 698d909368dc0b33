import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync

/// Finds the event of a room that is closest to a timestamp, in a given direction.
extension ReadView {
    /// Serves `GET /rooms/{roomId}/timestamp_to_event`: the visible event with the lowest timestamp
    /// at or after `time`, or with the highest at or before it. The timeline decides a tie.
    package func event(
        nearest time: WallTime,
        isForward: Bool,
        in roomID: RoomID,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let access = try access(roomID, requester)
            var search = TimestampSearch(
                access,
                end: end(of: access.rows),
                time,
                isForward: isForward
            )
            guard let position = try search.run(rowsMax: settings.pageRowsMax),
                let found = try access.rows.event(at: position)
            else {
                throw MatrixError.notFound(
                    "No event found \(isForward ? "after" : "before") the given timestamp"
                )
            }
            var writer = JSONWriter()
            writer.beginObject()
            writer.member("event_id", found.eventID)
            writer.member("origin_server_ts", Int64(clamping: found.timestamp.milliseconds))
            writer.endObject()
            return writer.finish()
        }
    }
}

/// A search for the visible event whose timestamp is closest to a time. It combines the sorted and
/// the indexed part of the timeline (see `TimelineClock`).
private struct TimestampSearch {
    private let access: RoomAccess
    private let end: StreamPosition
    private let isForward: Bool
    /// The acceptable timestamps are those from this time onwards, or those before it.
    private let limit: WallTime
    private var best: (time: WallTime, position: StreamPosition)?

    init(_ access: RoomAccess, end: StreamPosition, _ time: WallTime, isForward: Bool) {
        (self.access, self.end, self.isForward) = (access, end, isForward)
        limit = isForward ? time : time.adding(milliseconds: 1)
    }

    /// Returns the position of the event. No scan reads more than `rowsMax` rows.
    mutating func run(rowsMax: Int) throws -> StreamPosition? {
        let rows = access.rows
        let sorted = try rows.boundary(before: end) { [limit] header, _ in
            header.hasArrival || header.timestamp ?? .zero >= limit
        }
        try scan(from: sorted, reverse: !isForward, rowsMax: 1)
        var rowsLeft = rowsMax
        let period = isForward ? limit..<WallTime.distantFuture : WallTime.zero..<limit
        for part in TimestampIndex.allCases {
            try rows.reader.events(of: rows.room, in: part, during: period, reverse: !isForward) {
                if $1 < end, access.visible.permits($1.raw) {
                    consider($0, at: $1)
                    return false
                }
                rowsLeft -= 1
                return rowsLeft > 0
            }
        }
        if rowsLeft <= 0 {
            // Many events near the timestamp are hidden. Only a timeline scan can skip them.
            let start = try rows.boundary(of: limit, before: end)
            for reverse in [false, true] {
                try scan(from: start, reverse: reverse, rowsMax: rowsMax)
            }
        }
        return best?.position
    }

    private mutating func scan(from start: StreamPosition, reverse: Bool, rowsMax: Int) throws {
        var rowsLeft = rowsMax
        let (lower, upper) = reverse ? (.zero, start) : (start, end)
        try access.timeline(from: lower, to: upper, reverse: reverse) {
            if let time = $0.header?.timestamp { consider(time, at: $0.position) }
            rowsLeft -= 1
            return rowsLeft > 0
        }
    }

    private mutating func consider(_ time: WallTime, at position: StreamPosition) {
        guard (time >= limit) == isForward else { return }
        if let best, ((time, position) < best) != isForward { return }
        best = (time, position)
    }
}

extension RoomRows {
    /// Returns the first position from which events have a timeline time of `time` or later.
    func boundary(of time: WallTime, before end: StreamPosition) throws -> StreamPosition {
        try boundary(before: end) { header, _ in header.timelineTime ?? .zero >= time }
    }

    /// Returns the position after the imported events whose `importOrder` is at most `order`.
    func boundary(
        afterImportOrder order: UInt64,
        before end: StreamPosition
    ) throws -> StreamPosition {
        try boundary(before: end) { _, position in
            try reader.event(at: position, in: room)?.event.importOrder ?? .max > order
        }
    }

    /// Finds the first position from which all events satisfy `isLater`, by binary search.
    fileprivate func boundary(
        before end: StreamPosition,
        _ isLater: (EventHeaderView, StreamPosition) throws -> Bool
    ) throws -> StreamPosition {
        var (lower, upper) = (StreamPosition.zero, end)
        while lower < upper {
            let middle = StreamPosition(lower.raw + (upper.raw - lower.raw) / 2)
            var earlier: StreamPosition?
            try timeline(from: middle, to: upper, reverse: false) { event in
                let position = event.position
                if try event.header.map({ try isLater($0, position) }) != true {
                    earlier = position
                }
                return false
            }
            if let earlier { lower = earlier.next } else { upper = middle }
        }
        return lower
    }
}
