import Homeserver
import MatrixModel
import Primitives

/// A copy of an event's row. The content is still encrypted, and readers decrypt it through the
/// event cache, as they do with a row of the state store.
final class CopiedEvent: Sendable {
    let position: StreamPosition
    /// The output of `StoredEvent.encode`.
    let bytes: [UInt8]
    let sender: UserID
    /// Nil if the event is not a state event.
    let slot: StateSlot?
    /// The unencrypted part of the content.
    let clear: ArraySlice<UInt8>
    let isRedacted: Bool
    /// The event's own ID if it redacts another event, and otherwise nil.
    let redactionID: EventID?

    init(_ scanned: RoomRows.ScannedEvent) throws {
        position = scanned.position
        bytes = scanned.bytes
        let row = try EventRow(bytes[...])
        sender = row.sender
        slot = row.stateKey.map { StateSlot(row.type.raw, $0.raw) }
        clear = row.clear
        isRedacted = row.redactedBy != nil
        redactionID = row.redacts == nil ? nil : row.eventID
    }

    /// The approximate memory size in bytes.
    var cost: Int { bytes.count + 320 }
}

/// A copy of the newest events of a room.
struct CopiedTimeline: Sendable {
    static let eventsMax = 64
    private static let costMax = 128 << 10

    /// Oldest first.
    private(set) var events: [CopiedEvent] = []
    /// The position from which `events` is complete. It is zero if they are the whole timeline.
    private(set) var start: StreamPosition
    /// The approximate memory size in bytes.
    private var cost = 0

    /// Reads at most the newest `count` events from `lower` onwards, with one scan.
    init(_ rows: RoomRows, _ head: RoomHeadRow, from lower: StreamPosition, count: Int) throws {
        start = lower
        try rows.timeline(from: lower, to: head.lastPosition.next, reverse: true) { scanned in
            guard events.count < count, cost + scanned.byteCount <= Self.costMax else {
                start = scanned.position.next
                return false
            }
            let event = try CopiedEvent(scanned)
            events.append(event)
            cost += event.cost
            return true
        }
        events.reverse()
    }

    /// Appends the events that follow, and drops all but the newest `count`.
    mutating func append(_ later: CopiedTimeline, keeping count: Int) {
        events += later.events
        cost += later.cost
        while events.count > count || cost > Self.costMax {
            let dropped = events.removeFirst()
            cost -= dropped.cost
            start = dropped.position.next
        }
    }

    /// Returns the copied events with `lower ≤ position < upper`.
    func events(from lower: StreamPosition, to upper: StreamPosition) -> ArraySlice<CopiedEvent> {
        events.drop { $0.position < lower }.prefix { $0.position < upper }
    }
}
