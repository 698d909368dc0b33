import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync

/// Finds the event of a room that is closest to a timestamp, in a given direction.
extension ReadView {
    /// Serves `GET /rooms/{roomId}/timestamp_to_event`: the first visible event at or after `time`,
    /// or the last one at or before it.
    package func event(
        nearest time: WallTime,
        isForward: Bool,
        in roomID: RoomID,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let access = try access(roomID, requester)
            let end = end(of: access.rows)
            var found: RenderedEvent?
            func take(_ scanned: RoomRows.ScannedEvent) throws -> Bool {
                found = try scanned.render()
                return false
            }
            if isForward {
                let boundary = try access.rows.boundary(of: time, before: end)
                try access.timeline(from: boundary, to: end, reverse: false, take)
            } else {
                let next = time.adding(milliseconds: 1)
                let boundary =
                    time == .distantFuture ? end : try access.rows.boundary(of: next, before: end)
                try access.timeline(from: StreamPosition(0), to: boundary, reverse: true, take)
            }
            guard let found else {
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

extension RoomRows {
    /// The number of consecutive backdated events that do not mislead a search by time.
    static var backdatedRunMax: Int { 64 }

    /// Finds the first position from which events have a timestamp of `time` or later, by binary
    /// search. Events are in timestamp order unless a clock was set back or a bridge backdated
    /// them, in which case the result is one of several such positions.
    func boundary(
        of time: WallTime,
        before end: StreamPosition
    ) throws -> StreamPosition {
        var lower: UInt64 = 0
        var upper = end.raw
        while lower < upper {
            let middle = lower + (upper - lower) / 2
            var next: (position: UInt64, timestamp: WallTime)?
            try timeline(from: StreamPosition(middle), to: end, reverse: false) { scanned in
                next = (scanned.position.raw, scanned.header?.timestamp ?? .zero)
                return false
            }
            guard let next, next.timestamp < time else {
                upper = middle
                continue
            }
            // A backdated event does not show that the events before it are too old as well.
            var (later, remaining): (UInt64?, Int) = (nil, Self.backdatedRunMax)
            try timeline(from: StreamPosition(lower), to: StreamPosition(middle), reverse: true) {
                if $0.header?.timestamp ?? .zero >= time { later = $0.position.raw }
                remaining -= 1
                return later == nil && remaining > 0
            }
            if let later { upper = later } else { lower = next.position + 1 }
        }
        return StreamPosition(lower)
    }
}
