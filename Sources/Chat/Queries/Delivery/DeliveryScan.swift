package import Homeserver
package import MatrixModel
import Primitives
import Projections

/// The events that one step of delivery has read.
package struct DeliveryBatch: Sendable {
    package var events: [DeliveredEvent] = []
    /// The number of events that were examined, including those that the integration does not want.
    package var examinedCount = 0
    /// Whether events were skipped because they had expired or were unreadable.
    package var hasGap = false
    /// Whether reading stopped at an event that cannot be rendered, for example because its key has
    /// not reached this node yet.
    package var isBlocked = false

    /// Renders an event, or records why that is impossible.
    mutating func read(
        _ position: StreamPosition,
        in rows: RoomRows,
        for bot: UserID,
        now: WallTime,
        skipsUnreadable: Bool
    ) -> DeliveredEvent? {
        do {
            let event = try rows.deliveredEvent(at: position, to: bot, now: now)
            if event == nil { hasGap = true }
            return event
        } catch {
            if skipsUnreadable { hasGap = true } else { isBlocked = true }
            return nil
        }
    }
}

/// An iterator over the events that an integration may receive.
///
/// No table lists the events of a partition in order, so the scan merges the timelines of the
/// rooms with a min-heap. One position per partition then describes its progress, except for
/// the rooms that were postponed and have not caught up.
package struct DeliveryScan: Sendable {
    /// The maximum number of heap operations in one step. An event takes two.
    private static let stepWork = 512
    /// The size of the examined events after which a step ends.
    package static let stepBytes = 256 << 10

    /// A lower bound on the position of a room's next event.
    private struct RoomBound: Comparable {
        let position: StreamPosition
        let roomID: RoomID

        static func < (a: RoomBound, b: RoomBound) -> Bool { a.position < b.position }
    }

    private struct PartitionQueue {
        /// The first position that has not been examined.
        var position: StreamPosition
        var heap = MinHeap<RoomBound>()
        var queued: Set<RoomID> = []
        /// The number of the turn in which the partition was last read.
        var turn = 0
    }

    private let bot: UserID
    /// The stored position of every partition.
    private let starts: [PartitionID: StreamPosition]
    private var queues: [PartitionID: PartitionQueue] = [:]
    /// The position in each partition before which no room with an unexamined event is unknown.
    private var ends: [PartitionID: StreamPosition]
    private let map: PartitionMap
    private var turns = 0
    /// The first unexamined position of each room that may be behind its partition's position.
    private var lagging: [RoomID: StreamPosition] = [:]
    private var postponed: Set<RoomID> = []
    /// The postponed rooms that have left their heap. They still count as queued.
    private var parked: Set<RoomID> = []
    /// The filter of an application service. Other integrations receive the rooms of their bot.
    private var filter: NamespaceFilter?
    private var ephemeral = EphemeralQueue()
    /// The number of events that the filter has rejected.
    private var rejectedCount = 0

    init(
        _ integration: IntegrationRow,
        _ cursor: DeliveryCursor,
        namespaces: DeliveryNamespaces?,
        rooms: some Sequence<RoomID>,
        upTo view: ReadView
    ) {
        bot = integration.account
        filter = namespaces.map { NamespaceFilter($0) }
        map = view.store.map
        starts = integration.positions(at: cursor)
        ends = Dictionary(uniqueKeysWithValues: view.served.map { ($0, .after(view.applied($0))) })
        for stored in cursor.positions {
            queues[stored.partition] = PartitionQueue(position: stored.position)
        }
        for room in cursor.laggingRooms { lagging[room.roomID] = room.position }
        for room in Set(rooms).union(lagging.keys) { enqueue(room, at: .zero) }
    }

    /// The lagging rooms to store in the cursor.
    package var laggingRooms: [DeliveryCursor.PendingEvent] {
        lagging.sorted { $0.key < $1.key }.map { .init(roomID: $0.key, position: $0.value) }
    }

    /// Leaves the events of these rooms for later steps, and resumes all other rooms.
    package mutating func postpone(_ rooms: Set<RoomID>) {
        postponed = rooms
        for room in parked.subtracting(rooms) {
            parked.remove(room)
            queues[map.partition(of: room)]?.queued.remove(room)
            enqueue(room, at: .zero)
        }
    }

    /// The positions to store in the cursor.
    package var positions: [DeliveryPosition] {
        queues.sorted { $0.key < $1.key }.map {
            DeliveryPosition(partition: $0.key, position: $0.value.position)
        }
    }

    /// Whether another step may find events.
    package var hasWork: Bool { queues.keys.contains(where: hasWork(in:)) }

    private func hasWork(in partition: PartitionID) -> Bool {
        (queues[partition]?.heap.first?.position ?? .end) < ends[partition] ?? .zero
    }

    /// Adds the rooms with new events. Call this before creating the view for the next step.
    ///
    /// - Returns: False if the scan is no longer valid.
    package mutating func update(from watch: DeliveryWatch) -> Bool {
        let updates = watch.take()
        ends.merge(updates.ends, uniquingKeysWith: max)
        for (room, position) in updates.rooms { enqueue(room, at: position) }
        ephemeral.typingRooms.formUnion(updates.typingRooms)
        ephemeral.receipts.merge(updates.receipts, uniquingKeysWith: min)
        return !updates.isIncomplete
    }

    /// Whether `takeEphemeralEvents` has further rooms to read.
    package var hasEphemeralWork: Bool { !ephemeral.isEmpty }

    /// Whether a typing notification was sent whose timeout `takeEphemeralEvents` must detect.
    package var awaitsTypingTimeout: Bool { !ephemeral.typists.isEmpty }

    /// Returns the typing notifications and receipts since the previous call, as JSON objects.
    package mutating func takeEphemeralEvents(in view: ReadView) throws -> [[UInt8]] {
        guard let filter else { return [] }
        return try ephemeral.take(in: view, filter.namespaces) { [queues] rows in
            let isBehind = queues[rows.reader.partition]?.queued.contains(rows.roomID) == true
            return try filter.covers(rows, at: .end, isExamined: !isBehind, view)
        }
    }

    private mutating func enqueue(_ room: RoomID, at position: StreamPosition) {
        let partition = map.partition(of: room)
        var queue =
            queues.removeValue(forKey: partition)
            ?? PartitionQueue(position: starts[partition] ?? .zero)
        if queue.queued.insert(room).inserted {
            let start = lagging[room] ?? max(position, queue.position)
            queue.heap.insert(RoomBound(position: start, roomID: room))
        }
        queues[partition] = queue
    }

    /// Returns up to `limit` of the next events that `wants` accepts. The work of a step is bounded,
    /// so the batch can be empty although `hasWork` is true.
    ///
    /// - Parameter skipsUnreadable: Whether to skip events that cannot be rendered, instead of
    ///   stopping before the first one.
    package mutating func step(
        in view: ReadView,
        limit: Int,
        skipsUnreadable: Bool,
        wants: (DeliveredEvent) -> Bool
    ) throws -> DeliveryBatch {
        var batch = DeliveryBatch()
        var bytesLeft = Self.stepBytes
        rejectedCount = 0
        let hasExpired = try advance(in: view, work: Self.stepWork) { [bot] rows, position in
            guard batch.events.count < limit, bytesLeft > 0 else { return false }
            let event = batch.read(
                position,
                in: rows,
                for: bot,
                now: view.now(),
                skipsUnreadable: skipsUnreadable
            )
            guard !batch.isBlocked else { return false }
            batch.examinedCount += 1
            bytesLeft -= event?.json.count ?? 0
            if let event, wants(event) { batch.events.append(event) }
            return true
        }
        if hasExpired { batch.hasGap = true }
        batch.examinedCount += rejectedCount
        return batch
    }

    /// Visits events until the work is used up or `consume` returns false, which leaves that event
    /// for the next call. The partitions take turns, so that a busy one delays no other.
    ///
    /// - Returns: Whether messages expired before they were visited.
    mutating func advance(
        in view: ReadView,
        work: Int,
        _ consume: (RoomRows, StreamPosition) throws -> Bool
    ) throws -> Bool {
        var (workLeft, hasExpired, isStopped) = (work, false, false)
        for partition in view.store.withheld { ends[partition] = nil }
        let due = queues.filter { hasWork(in: $0.key) }.map { ($0.value.turn, $0.key) }
        for (_, partition) in due.sorted(by: <) where workLeft > 0 && !isStopped {
            guard let end = ends[partition], var queue = queues.removeValue(forKey: partition)
            else { continue }
            defer { queues[partition] = queue }
            while workLeft > 0, let bound = queue.heap.first, bound.position < end {
                workLeft -= 1
                let rows = try view.rows(of: bound.roomID)
                var next = try rows.flatMap { try find(bound.position, in: $0, view, &hasExpired) }
                if let rows, next == bound.position {
                    if park(bound) {
                        _ = queue.heap.popFirst()
                        continue
                    }
                    if try filter?.selects(bound.position, in: rows, view) == false {
                        rejectedCount += 1
                    } else {
                        isStopped = try !consume(rows, bound.position)
                    }
                    if isStopped { break }
                    next = bound.position.next
                    queue.position = max(queue.position, bound.position.next)
                    turns += 1
                    queue.turn = turns
                }
                if lagging[bound.roomID] != nil {
                    // This node may not have applied all entries that an earlier leader has passed.
                    let start = next ?? max(bound.position, .after(view.applied(partition)))
                    lagging[bound.roomID] = start < queue.position ? start : nil
                }
                if let next {
                    queue.heap.replaceFirst(with: RoomBound(position: next, roomID: bound.roomID))
                } else {
                    _ = queue.heap.popFirst()
                    queue.queued.remove(bound.roomID)
                }
            }
            queue.position = max(queue.position, min(end, queue.heap.first?.position ?? end))
        }
        return hasExpired
    }

    /// Records the position of a postponed room, and returns whether the scan may pass the room.
    private mutating func park(_ bound: RoomBound) -> Bool {
        guard postponed.contains(bound.roomID),
            lagging[bound.roomID] != nil || lagging.count < DeliveryCursor.laggingRoomsMax
        else { return false }
        lagging[bound.roomID] = bound.position
        parked.insert(bound.roomID)
        return true
    }

    /// Returns the position of a room's first candidate event at or after `start`.
    private func find(
        _ start: StreamPosition,
        in rows: RoomRows,
        _ view: ReadView,
        _ hasExpired: inout Bool
    ) throws -> StreamPosition? {
        // An application service examines every event, as a member would.
        let isJoined = try filter != nil || rows.isJoined(bot, at: start)
        let next = try rows.nextDeliverable(to: bot, from: start, isJoined: isJoined)
        if isJoined, next != start, let head = try rows.reader.head(rows.room),
            head.expiredEnd > start, head.lastExpiry >= start.index,
            try filter?.covers(rows, at: start, isExamined: false, view) != false
        {
            hasExpired = true
        }
        return next
    }
}

extension IntegrationRow {
    /// Returns the first unexamined position of every data partition.
    func positions(at cursor: DeliveryCursor) -> [PartitionID: StreamPosition] {
        Dictionary((start + cursor.positions).map { ($0.partition, $0.position) }) { $1 }
    }
}
