import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync

extension ReadView {
    /// `GET /rooms/{roomId}/timestamp_to_event`: the first event from a moment on, or the last one up to it, that the
    /// reader may see.
    package func event(
        nearest time: WallTime,
        isForward: Bool,
        in roomID: RoomID,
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
                let place = try access.rows.place(of: time, before: end)
                try access.timeline(from: place, to: end, reverse: false, take)
            } else {
                let next = time.adding(milliseconds: 1)
                let place =
                    time == .distantFuture ? end : try access.rows.place(of: next, before: end)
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
            writer.member("origin_server_ts", Int64(clamping: found.timestamp.milliseconds))
            writer.endObject()
            return writer.finish()
        }
    }
}

extension RoomRows {
    /// The first place from which on events are of this moment or later. Events stand in the order of their
    /// times, but for where a machine's time was set back: then it is one of several.
    fileprivate func place(
        of time: WallTime,
        before end: StreamPosition
    ) throws -> StreamPosition {
        var lower: UInt64 = 0
        var upper = end.raw
        while lower < upper {
            let middle = lower + (upper - lower) / 2
            var next: (position: UInt64, timestamp: WallTime)?
            try timeline(from: StreamPosition(middle), to: end, reverse: false) { passing in
                next = (passing.position.raw, passing.glance?.timestamp ?? .zero)
                return false
            }
            if let next, next.timestamp < time {
                lower = next.position + 1
            } else {
                upper = middle
            }
        }
        return StreamPosition(lower)
    }
}
