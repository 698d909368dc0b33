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
        in rows: any DeliveryTimeline,
        for bot: UserID,
        now: WallTime,
        skipsUnreadable: Bool
    ) -> DeliveredEvent? {
        do {
            let event = try rows.deliveredEvent(at: position, to: bot, now: now)
            // A sync can remove a to-device message, and a later device list replaces an earlier one.
            if event == nil, rows is RoomRows, !position.canBeDeviceList { hasGap = true }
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
/// the rooms that were postponed and have not caught up. If too many rooms are postponed, the
/// partition's position waits for them, and the rooms that are ahead have their own positions.
/// The to-device inbox of an application service's user counts as a room.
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
        /// The postponed rooms that have left the heap, each with the sender of its next
        /// event if that sender is the cause. They still count as queued.
        var parked: [RoomID: (position: StreamPosition, sender: UserID?)] = [:]

        mutating func unpark(_ room: RoomID) {
            guard let position = parked.removeValue(forKey: room)?.position else { return }
            heap.insert(RoomBound(position: position, roomID: room))
        }
    }

    private let bot: UserID
    /// The stored position of every partition.
    private let starts: [PartitionID: StreamPosition]
    private var queues: [PartitionID: PartitionQueue] = [:]
    /// The position in each partition before which no room with an unexamined event is unknown.
    private var ends: [PartitionID: StreamPosition]
    private let directory: AccountDirectory
    private var turns = 0
    /// The first unexamined position of each room that may differ from its partition's position.
    private var ownPositions: [RoomID: StreamPosition] = [:]
    private var postponed: (rooms: Set<RoomID>, senders: Set<UserID>, blocked: Set<UserID>) = (
        [], [], []
    )
    /// The sender of the backlog to which the scan is restricted.
    private var onlySender: UserID?
    /// The position up to which only one user is known to wait in a room.
    private var runEnds: [RoomID: StreamPosition] = [:]
    /// The filter of an application service. Other integrations receive the rooms of their bot.
    private var filter: NamespaceFilter?
    private var ephemeral = EphemeralQueue()
    private var keyOrder = KeyOrder()
    /// The users whose key counts an application service has not received yet.
    package var staleKeyCounts: Set<UserID> = []
    /// The number of events that the filter has rejected.
    private var rejectedCount = 0

    init(
        _ integration: IntegrationRow,
        _ cursor: DeliveryCursor,
        namespaces: DeliveryNamespaces?,
        rooms: some Sequence<RoomID>,
        devices: DeviceActivity = DeviceActivity(),
        upTo view: ReadView
    ) {
        bot = integration.account
        filter = namespaces.map { NamespaceFilter($0) }
        directory = view.store.directory
        starts = integration.positions(at: cursor)
        ends = Dictionary(uniqueKeysWithValues: view.served.map { ($0, .after(view.applied($0))) })
        for stored in cursor.positions {
            queues[stored.partition] = PartitionQueue(position: stored.position)
        }
        for room in cursor.roomPositions { ownPositions[room.roomID] = room.position }
        for room in Set(rooms).union(ownPositions.keys) { enqueue(room, at: .zero) }
        record(devices)
    }

    /// The positions of single rooms to store in the cursor.
    package var roomPositions: [DeliveryCursor.PendingEvent] {
        ownPositions.sorted { $0.key < $1.key }.map { .init(roomID: $0.key, position: $0.value) }
    }

    /// Leaves the events of some rooms for later steps, and resumes all other rooms.
    ///
    /// - Parameter senders: Also postpones each room in which only one of these users is waiting.
    /// - Parameter blocked: Those of the senders whose rooms wait even if other users are waiting.
    package mutating func postpone(
        _ rooms: Set<RoomID>,
        senders: Set<UserID> = [],
        blocked: Set<UserID> = []
    ) {
        let unchanged = senders.subtracting(postponed.blocked.subtracting(blocked))
        postponed = (rooms, senders, blocked)
        for (partition, queue) in queues {
            for (room, parked) in queue.parked
            where !rooms.contains(room) && !keyOrder.holdsBack(room)
                && parked.sender.map(unchanged.contains) != true
            {
                queues[partition]?.unpark(room)
            }
        }
    }

    /// Returns a scan of the range of a backlog. The only element of its `positions` is its progress.
    package func restricted(to backlog: DeliveryCursor.Backlog, in view: ReadView) -> DeliveryScan {
        let partition = directory.partition(of: backlog.start.roomID)
        var scan = self
        scan.queues = [partition: PartitionQueue(position: backlog.start.position)]
        (scan.ownPositions, scan.postponed, scan.ends) = ([:], ([], [], []), [:])
        scan.onlySender = backlog.sender
        scan.keyOrder = KeyOrder()
        if view.served.contains(partition) {
            scan.ends[partition] = min(backlog.end, .after(view.applied(partition)))
        }
        scan.filter = filter.map { NamespaceFilter($0.namespaces) }
        scan.enqueue(backlog.start.roomID, at: .zero)
        return scan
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
        record(watch.takeDeviceActivity())
        return !updates.isIncomplete
    }

    /// Waits until this node has the to-device messages that were sent before the known events, if
    /// the previous step has stopped at an encrypted event.
    package mutating func awaitRoomKeys(from watch: DeliveryWatch, _ reading: ReadService) async {
        guard keyOrder.needsBarrier else { return }
        // A partition without a leader must not stop the rooms of other partitions.
        _ = try? await reading.latest(in: keyOrder.partitions, .confirmedIfReachable)
        (keyOrder.confirmedEnds, keyOrder.needsBarrier) = (ends, false)
        record(watch.takeDeviceActivity())
    }

    private mutating func record(_ devices: DeviceActivity) {
        keyOrder.record(devices)
        staleKeyCounts.formUnion(devices.staleKeyCounts)
        for inbox in devices.inboxes { enqueue(inbox, at: .zero) }
    }

    /// Resumes the rooms whose keys are neither unread nor `pending`.
    private mutating func releaseRooms(pending: [DeliveryCursor.PendingEvent]) {
        let pending = Set(pending.filter { $0.roomID.inboxOwner != nil })
        let released = keyOrder.release { [queues, ends, ownPositions, directory] message in
            let (inbox, partition) = (message.roomID, directory.partition(of: message.roomID))
            guard let queue = queues[partition], ends[partition] != nil else { return false }
            return pending.contains(message)
                || queue.queued.contains(inbox)
                    && message.position >= ownPositions[inbox] ?? queue.position
        }
        for room in released { queues[directory.partition(of: room)]?.unpark(room) }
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
        let partition = directory.partition(of: room)
        var queue =
            queues.removeValue(forKey: partition)
            ?? PartitionQueue(position: starts[partition] ?? .zero)
        if queue.queued.insert(room).inserted {
            let start = ownPositions[room] ?? max(position, queue.position)
            queue.heap.insert(RoomBound(position: start, roomID: room))
        } else if queue.parked[room]?.sender != nil {
            // The new event can be from another user.
            queue.unpark(room)
        }
        queues[partition] = queue
    }

    /// Returns up to `limit` of the next events that `wants` accepts. The work of a step is bounded,
    /// so the batch can be empty although `hasWork` is true.
    ///
    /// - Parameter skipsUnreadable: Whether to skip events that cannot be rendered, instead of
    ///   stopping before the first one.
    /// - Parameter pending: The events that were read earlier and have not been accepted.
    package mutating func step(
        in view: ReadView,
        limit: Int,
        skipsUnreadable: Bool,
        pending: [DeliveryCursor.PendingEvent] = [],
        wants: (DeliveredEvent) -> Bool
    ) throws -> DeliveryBatch {
        var batch = DeliveryBatch()
        var bytesLeft = Self.stepBytes
        rejectedCount = 0
        releaseRooms(pending: pending)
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
        releaseRooms(pending: pending + batch.events.map(\.location))
        return batch
    }

    /// Visits events until the work is used up or `consume` returns false, which leaves that event
    /// for the next call. The partitions take turns, so that a busy one delays no other.
    ///
    /// - Returns: Whether messages expired before they were visited.
    mutating func advance(
        in view: ReadView,
        work: Int,
        _ consume: (any DeliveryTimeline, StreamPosition) throws -> Bool
    ) throws -> Bool {
        var (workLeft, hasExpired, isStopped) = (work, false, false)
        for partition in view.store.withheld { ends[partition] = nil }
        let due = queues.filter { hasWork(in: $0.key) }.map { ($0.value.turn, $0.key) }
        for (_, partition) in due.sorted(by: <) where workLeft > 0 && !isStopped {
            guard let end = ends[partition], var queue = queues.removeValue(forKey: partition)
            else { continue }
            defer { queues[partition] = queue }
            // The partition's position must not pass a parked room that has no position of its own.
            var limit = queue.parked.reduce(end) {
                ownPositions[$1.key] == nil ? min($0, $1.value.position) : $0
            }
            while workLeft > 0, let bound = queue.heap.first, bound.position < end {
                workLeft -= 1
                let (room, position) = (bound.roomID, bound.position)
                if position > limit, !canStorePosition(of: room) {
                    // The cursor is full, so the events are read in their order of arrival.
                    for room in Array(queue.parked.keys) { queue.unpark(room) }
                    limit = end
                    continue
                }
                let rows = try view.deliveryTimeline(room)
                var next = try rows.flatMap { try find(position, in: $0, view, &hasExpired) }
                if let rows, next == position {
                    let roomRows = rows as? RoomRows
                    if try roomRows.flatMap({ try filter?.selects(position, in: $0, view) })
                        == false
                        || onlySender != nil && rows.identity(at: position)?.sender != onlySender
                    {
                        rejectedCount += 1
                        if position > limit { ownPositions[room]? = position.next }
                    } else if let roomRows, try !keyOrder.examine(position, in: roomRows) {
                        isStopped = true
                        break
                    } else if try postpones(bound, in: rows, queue: &queue, limit: &limit) {
                        continue
                    } else {
                        isStopped = try !consume(rows, position)
                        if isStopped { break }
                        if position > limit { ownPositions[room] = position.next }
                    }
                    keyOrder.forget(room)
                    next = position.next
                    // The device list changes of several rooms can have the same position.
                    let passed = position.canBeDeviceList ? position : position.next
                    queue.position = max(queue.position, min(passed, limit))
                    turns += 1
                    queue.turn = turns
                }
                if let own = ownPositions[room], own <= queue.position {
                    // This node may not have applied all entries that an earlier leader has passed.
                    let start = next ?? max(position, .after(view.applied(partition)))
                    ownPositions[room] = start < queue.position ? start : nil
                }
                if let next {
                    queue.heap.replaceFirst(with: RoomBound(position: next, roomID: room))
                } else {
                    _ = queue.heap.popFirst()
                    queue.queued.remove(room)
                    runEnds[room] = nil
                }
            }
            queue.position = max(queue.position, min(limit, queue.heap.first?.position ?? end))
            // The partition's position may have reached rooms that were ahead of it.
            for (room, own) in ownPositions where own <= queue.position && queue.position <= end {
                if !queue.queued.contains(room), directory.partition(of: room) == partition {
                    ownPositions[room] = nil
                }
            }
        }
        return hasExpired
    }

    private func canStorePosition(
        of room: RoomID,
        capacity: Int = DeliveryCursor.roomPositionsMax
    ) -> Bool {
        ownPositions.count < capacity || ownPositions[room] != nil
    }

    /// Parks the first room of the heap if it is postponed.
    ///
    /// - Returns: Whether the room's next event must not be read now. The room stays in the heap if
    ///   the decision needs another call, because each call looks ahead by only one event.
    private mutating func postpones(
        _ bound: RoomBound,
        in rows: any DeliveryTimeline,
        queue: inout PartitionQueue,
        limit: inout StreamPosition
    ) throws -> Bool {
        let room = bound.roomID
        guard canStorePosition(of: room) else { return false }
        var cause: UserID?
        if !postponed.rooms.contains(room), !keyOrder.holdsBack(room) {
            guard !postponed.senders.isEmpty,
                let first = try rows.identity(at: bound.position)?.sender,
                postponed.senders.contains(first)
            else { return false }
            let start = max(runEnds[room] ?? .zero, bound.position.next)
            if !postponed.blocked.contains(first),
                let later = try rows.nextDeliverable(to: bot, from: start, isJoined: true)
            {
                // The sender can provoke events of the integration's own users.
                guard let other = try rows.identity(at: later)?.sender,
                    other == first || other == bot || filter?.namespaces.reservesUser(other) == true
                else { return false }
                runEnds[room] = later.next
                return true
            }
            cause = first
        }
        if canStorePosition(of: room, capacity: DeliveryCursor.roomPositionsMax / 4) {
            ownPositions[room] = bound.position
        } else {
            limit = min(limit, bound.position)
        }
        queue.parked[room] = (bound.position, cause)
        _ = queue.heap.popFirst()
        return true
    }

    /// Returns the position of a room's first candidate event at or after `start`.
    private func find(
        _ start: StreamPosition,
        in timeline: any DeliveryTimeline,
        _ view: ReadView,
        _ hasExpired: inout Bool
    ) throws -> StreamPosition? {
        guard let rows = timeline as? RoomRows else {
            return try timeline.nextDeliverable(to: bot, from: start, isJoined: true)
        }
        // An application service examines every event, as a member would.
        let isJoined = try filter != nil || rows.isJoined(bot, at: start)
        let next = try rows.nextDeliverable(to: bot, from: start, isJoined: isJoined)
        if isJoined, next != start, let head = try rows.reader.head(rows.room),
            head.expiredEnd > start, head.lastExpiry >= start.index,
            try filter?.covers(rows, at: start, isExamined: false, view) != false
        {
            hasExpired = true
        }
        guard next != start, filter?.namespaces.ownsDevices != nil,
            let index = try rows.reader.firstDeviceList(in: rows.room, from: start.index)
        else { return next }
        return min(next ?? .end, StreamPosition(deviceListAt: index))
    }
}

extension IntegrationRow {
    /// Returns the first unexamined position of every data partition.
    func positions(at cursor: DeliveryCursor) -> [PartitionID: StreamPosition] {
        Dictionary((start + cursor.positions).map { ($0.partition, $0.position) }) { $1 }
    }
}
