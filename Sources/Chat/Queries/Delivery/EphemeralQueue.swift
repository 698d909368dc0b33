import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Projections
import Sync

/// The typing notifications and receipts that an application service has not received yet. They are
/// kept only in memory, so a leader change loses them.
struct EphemeralQueue: Sendable {
    /// The limits of one transaction. The remaining rooms follow in the next one, and the oldest
    /// receipts are dropped.
    private static let roomsMax = 100
    private static let receiptsPerRoomMax = 100
    private static let bytesMax = 32 << 10

    /// The rooms in which the typing users may have changed.
    var typingRooms: Set<RoomID> = []
    /// The index of the first unsent receipt of each room.
    var receipts: [RoomID: LogIndex] = [:]
    /// The typing users that were last sent for each room, if there were any.
    private(set) var typists: [RoomID: [UserID]] = [:]

    var isEmpty: Bool { typingRooms.isEmpty && receipts.isEmpty }

    /// Removes the next events from the queue, and returns those of the rooms that `covers` accepts.
    mutating func take(
        in view: ReadView,
        _ namespaces: DeliveryNamespaces,
        covers: (RoomRows) throws -> Bool
    ) throws -> [[UInt8]] {
        var events: [[UInt8]] = []
        var bytesLeft = Self.bytesMax
        func coveredRows(of room: RoomID) throws -> RoomRows? {
            guard !view.store.withheld.contains(view.store.map.partition(of: room)),
                let rows = try view.rows(of: room), try covers(rows)
            else { return nil }
            return rows
        }
        func append(_ event: [UInt8], in room: RoomID) {
            var writer = JSONWriter()
            writer.object {
                $0.raw(event.dropFirst().dropLast())
                $0.member("room_id", room)
            }
            events.append(writer.finish())
            bytesLeft -= event.count + room.utf8.count
        }
        // The change feed does not report that a typing notification has timed out.
        let rooms = Set(typingRooms.prefix(Self.roomsMax)).union(typists.keys)
        for room in rooms where bytesLeft > 0 {
            typingRooms.remove(room)
            let users = view.service.feed.typing(in: room, now: view.now())
            guard users != typists[room] ?? [] else { continue }
            typists[room] = nil
            guard try coveredRows(of: room) != nil else { continue }
            if !users.isEmpty { typists[room] = users }
            append(typingEvent(users), in: room)
        }
        for (room, first) in Array(receipts.prefix(Self.roomsMax)) where bytesLeft > 0 {
            receipts[room] = nil
            guard let rows = try coveredRows(of: room) else { continue }
            let visible = try rows.reader.receipts(in: rows.room, since: LogIndex(first.raw - 1))
                .filter { try $0.type == "m.read" || namespaces.contains($0.userID, in: view) }
            for event in receiptEvents(
                visible.suffix(Self.receiptsPerRoomMax).map(ReceiptText.init)
            ) {
                append(event, in: room)
            }
        }
        return events
    }
}
