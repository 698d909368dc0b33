import Homeserver
import MatrixModel
import Primitives
import Projections

/// The changes of the devices that an application service owns.
struct DeviceActivity: Sendable {
    /// The position of each sender's latest to-device message in each inbox.
    var messages: [UserID: [RoomID: StreamPosition]] = [:]
    /// The users whose key counts the service must receive.
    var staleKeyCounts: Set<UserID> = []
    /// The partitions that store the devices.
    var partitions: Set<PartitionID> = []

    var inboxes: [RoomID] { messages.values.flatMap(\.keys) }

    mutating func recordMessage(from sender: UserID, to user: UserID, at position: StreamPosition) {
        messages[sender, default: [:]].merge(
            [RoomID(inboxOf: user): position],
            uniquingKeysWith: max
        )
    }
}

/// The rule that an encrypted event must not reach an application service before the earlier
/// to-device messages of its sender, which can contain its key. matrix-bot-sdk never tries to
/// decrypt an event again, and mautrix waits only seconds for a key.
struct KeyOrder: Sendable {
    typealias Location = DeliveryCursor.PendingEvent

    /// The partitions that can store to-device messages for the service.
    private(set) var partitions: Set<PartitionID> = []
    /// The position in each partition before which the earlier messages of all events are known.
    var confirmedEnds: [PartitionID: StreamPosition] = [:]
    /// Whether the scan has stopped at an encrypted event after `confirmedEnds`.
    var needsBarrier = false
    /// The position of each sender's latest undelivered message in each inbox.
    private var messages: [UserID: [RoomID: StreamPosition]] = [:]
    /// The messages for which the next event of a room waits. The list never grows, so a sender
    /// cannot hold a room back by sending further messages.
    private var awaited: [RoomID: (event: StreamPosition, messages: [Location])] = [:]

    mutating func record(_ activity: DeviceActivity) {
        partitions.formUnion(activity.partitions)
        messages.merge(activity.messages) { $0.merging($1, uniquingKeysWith: max) }
    }

    func holdsBack(_ room: RoomID) -> Bool { awaited[room]?.messages.isEmpty == false }

    /// Decides whether the next event of a room must wait, which `holdsBack` then returns.
    ///
    /// - Returns: False if the decision needs a read barrier.
    mutating func examine(_ position: StreamPosition, in rows: RoomRows) throws -> Bool {
        guard !partitions.isEmpty, awaited[rows.roomID]?.event != position else { return true }
        awaited[rows.roomID] = nil
        guard let event = try rows.reader.event(at: position, in: rows.room)?.event,
            event.type == "m.room.encrypted"
        else { return true }
        needsBarrier = position >= confirmedEnds[rows.reader.partition] ?? .zero
        if !needsBarrier, let latest = messages[event.sender] {
            awaited[rows.roomID] = (position, latest.map { Location(roomID: $0, position: $1) })
        }
        return !needsBarrier
    }

    /// Forgets the delivered messages, and returns the rooms that no longer wait.
    mutating func release(isUndelivered: (Location) -> Bool) -> [RoomID] {
        messages = messages.mapValues {
            $0.filter { isUndelivered(Location(roomID: $0, position: $1)) }
        }.filter { !$0.value.isEmpty }
        let held = awaited.keys.filter(holdsBack)
        for room in held { awaited[room]?.messages.removeAll { !isUndelivered($0) } }
        return held.filter { !holdsBack($0) }
    }

    mutating func forget(_ room: RoomID) { awaited[room] = nil }
}
