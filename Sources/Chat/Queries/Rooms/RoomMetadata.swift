import Encryption
package import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync

/// A view of the room metadata that administrators may see, which excludes messages and the topic.
/// It reads each value on demand, so that a list reads only the values that it filters or sorts by.
package final class RoomMetadata {
    package let head: RoomHeadRow
    private let rows: RoomRows
    private let view: ReadView

    init?(_ rows: RoomRows, _ view: ReadView) throws {
        guard let head = try rows.reader.head(rows.room) else { return nil }
        self.head = head
        self.rows = rows
        self.view = view
    }

    package var roomID: RoomID { rows.roomID }
    package var row: RoomRow { rows.room }
    package var state: RoomView { RoomView(rows, view) }

    package func name() throws -> String? { try text(.name) }
    package func alias() throws -> String? { try text(.alias) }
    package func isHeld() throws -> Bool { try view.legalHold(on: roomID) != nil }

    /// Returns the lifetime of messages in milliseconds, or nil if they never expire.
    package func lifetime(under policy: RetentionPolicy) throws -> UInt64? {
        policy.lifetime(under: try rows.reader.state("m.room.retention", in: row)?.event)
    }

    /// Returns the time of the newest stored event.
    package func lastActivity() throws -> WallTime {
        try view.service.caches.sortKeys.activeAt(rows)
    }

    /// Returns up to `limit` members in the order of their IDs. Users who left are omitted.
    package func members(
        after: UserID?,
        limit: Int
    ) throws -> [(userID: UserID, membership: String)] {
        let (reader, type) = (rows.reader, "m.room.member" as ByteString)
        var found: [(userID: UserID, membership: String)] = []
        let start = after.map { reader.keys.currentState(row.number, type, ByteString($0)) }
        try reader.rows(reader.keys.currentState(row.number, type: type), from: start) {
            key,
            placed in
            let membership = Membership(ofContent: placed.event.clear[...])
            if let user = key.last(as: UserID.self), user != after, membership != .leave {
                found.append((user, membership.name))
            }
            return found.count < limit
        }
        return found
    }

    private func text(_ field: StateField) throws -> String? {
        guard !state.isErased, let text = try rows.text(field) else { return nil }
        // A member can put up to 64 KiB into these events.
        return String(text.unicodeScalars.prefix(255))
    }
}
