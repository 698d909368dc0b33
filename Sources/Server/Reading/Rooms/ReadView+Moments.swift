import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

extension ReadView {
    /// `GET /rooms/{roomId}/timestamp_to_event`: the first event from a moment on, or the last one up to it, that the
    /// reader may see.
    package func event(
        nearest milliseconds: UInt64,
        isForward: Bool,
        in roomID: String,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try answering {
            let access = try access(roomID, requester)
            let end = end(of: access.rows)
            var found: RenderedEvent?
            func take(_ passing: RoomRows.Passing) throws -> Bool {
                found = try passing.render()
                return false
            }
            if isForward {
                let place = try access.rows.place(of: milliseconds, before: end)
                try access.timeline(from: place, to: end, reverse: false, take)
            } else {
                let (next, isLast) = milliseconds.addingReportingOverflow(1)
                let place = isLast ? end : try access.rows.place(of: next, before: end)
                try access.timeline(from: StreamPosition(0), to: place, reverse: true, take)
            }
            guard let found else {
                throw MatrixError.notFound(
                    "No event found \(isForward ? "after" : "before") the given timestamp"
                )
            }
            var writer = JSONWriter()
            writer.beginObject()
            writer.member("event_id", found.eventID)
            writer.member("origin_server_ts", Int64(clamping: found.timestamp))
            writer.endObject()
            return writer.finish()
        }
    }
}

extension RoomRows {
    /// The first place from which on events are of this moment or later. Events stand in the order of their
    /// times, but for where a machine's time was set back: then it is one of several.
    fileprivate func place(
        of milliseconds: UInt64,
        before end: StreamPosition
    ) throws -> StreamPosition {
        var lower: UInt64 = 0
        var upper = end.raw
        while lower < upper {
            let middle = lower + (upper - lower) / 2
            var next: (position: UInt64, timestamp: UInt64)?
            try timeline(from: StreamPosition(middle), to: end, reverse: false) { passing in
                next = (passing.position.raw, passing.glance?.timestamp ?? 0)
                return false
            }
            if let next, next.timestamp < milliseconds {
                lower = next.position + 1
            } else {
                upper = middle
            }
        }
        return StreamPosition(lower)
    }
}
