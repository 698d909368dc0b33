package import Homeserver
package import MatrixModel
package import Primitives
import Projections

/// The health and backlog of the delivery to one integration.
package struct DeliveryStatus: Sendable, Equatable {
    /// An event that the integration has not accepted.
    package struct FailedEvent: Sendable, Equatable {
        package let roomID: RoomID
        package let eventID: EventID
        package let sender: UserID
        package let failure: DeliveryCursor.Failure
    }

    package static let backlogMax = 1_000
    static let listedEventsMax = 20

    /// The number of events that are waiting, up to `backlogMax`. It includes messages that the
    /// integration will ignore.
    package var backlog = 0
    package var failingSince: WallTime?
    /// The reason for which delivery is failing.
    package var failure: String?
    /// The latest time at which events were skipped because they had expired or were unreadable.
    package var missedAt: WallTime?
    /// The oldest events whose delivery is being repeated.
    package var failingEvents: [FailedEvent] = []
    package var setAsideCount = 0
    /// The latest events that were set aside, unless they have expired.
    package var setAsideEvents: [FailedEvent] = []

    package init() {}
}

/// The stored progress of an integration, and the scan that continues from there.
package struct DeliveryProgress: Sendable {
    package var cursor: DeliveryCursor
    package var scan: DeliveryScan
    /// The random ID of the cluster's latest restore, or 0 if there was none.
    package let historyID: UInt64
}

/// The queries of the delivery loop.
extension ReadService {
    /// Loads the progress of an integration. Returns nil if its bot account is not active.
    ///
    /// - Parameter watch: A watch that already receives the change feed.
    package func deliveryProgress(
        of integration: IntegrationRow,
        _ watch: DeliveryWatch
    ) async throws -> DeliveryProgress? {
        let (bot, home) = (integration.account, partition(of: integration.account))
        watch.beginLoading()
        // An account learns of a membership through the outbox of the room's partition. A message
        // that is no longer in an outbox is in the account's rows after the barrier.
        let before = view()
        var rooms = watch.namespaces == nil ? try before.roomsWithQueuedMembership(of: bot) : []
        let view = try await latest(in: [home, .control], .linearizable)
        guard try view.reader(home).account(bot)?.isDeactivated == false else { return nil }
        let restores = try view.reader(.control).restorations()
        let cursor = try view.deliveryCursor(of: integration, after: restores)
        rooms += try await view.candidateRooms(of: integration, cursor, watch.namespaces)
        return DeliveryProgress(
            cursor: cursor,
            scan: DeliveryScan(
                integration,
                cursor,
                namespaces: watch.namespaces,
                rooms: watch.finishLoading(rooms),
                devices: try await view.deviceActivity(of: integration, cursor, watch.namespaces),
                upTo: before
            ),
            historyID: restores.last?.historyID ?? 0
        )
    }

    /// Returns the status of an integration after a read barrier.
    ///
    /// - Parameter isActive: Whether events are being delivered. The backlog is then zero unless a
    ///   transaction is pending or set aside, because the cursor is not stored after every ignored
    ///   event.
    package func deliveryStatus(
        of integration: IntegrationRow,
        namespaces: DeliveryNamespaces?,
        isActive: Bool
    ) async throws -> DeliveryStatus {
        let (bot, home) = (integration.account, partition(of: integration.account))
        let view = try await latest(in: [home, .control], .linearizable)
        let restores = try view.reader(.control).restorations()
        let cursor = try view.deliveryCursor(of: integration, after: restores)
        var status = try view.status(of: bot, cursor)
        if isActive, cursor.pending.isEmpty, cursor.setAside.isEmpty { return status }
        let devices = try await view.deviceActivity(of: integration, cursor, namespaces)
        let rooms =
            try await view.candidateRooms(of: integration, cursor, namespaces) + devices.inboxes
        let partitions = Set(rooms.map { partition(of: $0) }).intersection(view.served)
        let current = try await latest(in: partitions, .confirmedIfReachable)
        var scan = DeliveryScan(
            integration,
            cursor,
            namespaces: namespaces,
            rooms: rooms,
            upTo: current
        )
        _ = try scan.advance(in: current, work: 8 * DeliveryStatus.backlogMax) { rows, position in
            if let rows = rows as? RoomRows {
                let event = try rows.reader.event(at: position, in: rows.room)?.event
                if let event, event.stateKey == nil, event.sender != bot { status.backlog += 1 }
            } else {
                status.backlog += 1
            }
            return status.backlog < DeliveryStatus.backlogMax
        }
        return status
    }

    /// Waits until this node has all keys that were created before the call.
    package func awaitKeys() async throws { _ = try await latest(in: PartitionID.keys) }
}

extension ReadView {
    /// Returns whether the last delivery to an integration has failed.
    package func isDeliveryFailing(to bot: UserID) throws -> Bool {
        guard let cursor = try home(of: bot).deliveryCursor(of: bot) else { return false }
        return cursor.failure != nil || cursor.pending.contains { $0.failure != nil }
    }

    /// Returns an event that is set aside, or nil if a restore has discarded the event.
    package func setAsideEvent(_ number: UInt64, of bot: UserID) throws -> SetAsideEvent? {
        guard let row = try home(of: bot).setAsideEvent(number, of: bot) else { return nil }
        let partition = store.partition(of: row.location.roomID)
        for restore in try reader(.control).restorations() where restore.timeline > row.timeline {
            for end in restore.ends where end.partition == partition {
                if row.location.position >= .after(end.last) { return nil }
            }
        }
        return row
    }

    /// Returns the ID and sender of an event, or nil if this node does not have the event.
    package func identity(
        of location: DeliveryCursor.PendingEvent
    ) throws -> (eventID: EventID, sender: UserID)? {
        guard !store.withheld.contains(store.partition(of: location.roomID)) else { return nil }
        return try deliveryTimeline(location.roomID)?.identity(at: location.position)
    }

    /// Returns whether the delivery to a bot is failing or has events that are set aside.
    package func hasDeliveryProblem(_ bot: UserID) throws -> Bool {
        guard let cursor = try home(of: bot).deliveryCursor(of: bot) else { return false }
        return cursor.failure != nil || cursor.pending.contains { $0.failure != nil }
            || cursor.setAside.count > cursor.resending.count
    }

    /// Returns the status without the events that follow the cursor.
    fileprivate func status(of bot: UserID, _ cursor: DeliveryCursor) throws -> DeliveryStatus {
        func describe(
            _ location: DeliveryCursor.PendingEvent,
            _ failure: DeliveryCursor.Failure
        ) throws -> DeliveryStatus.FailedEvent? {
            guard let event = try identity(of: location) else { return nil }
            return .init(
                roomID: location.roomID,
                eventID: event.eventID,
                sender: event.sender,
                failure: failure
            )
        }
        var status = DeliveryStatus()
        let failure = cursor.failure ?? cursor.pending.compactMap(\.failure).first
        (status.failingSince, status.failure) = (failure?.since, failure?.reason)
        status.missedAt = cursor.missedAt
        let waiting = cursor.pending.map { $0.events.count + Int($0.backlog?.count ?? 0) }
        status.backlog = min(waiting.reduce(cursor.resending.count, +), DeliveryStatus.backlogMax)
        for transaction in cursor.pending {
            guard let failure = transaction.failure else { continue }
            let count = DeliveryStatus.listedEventsMax - status.failingEvents.count
            status.failingEvents += try transaction.events.prefix(count).compactMap {
                try describe($0, failure)
            }
        }
        let numbers = cursor.resending.upperBound..<cursor.setAside.upperBound
        status.setAsideCount = numbers.count
        status.setAsideEvents = try numbers.suffix(DeliveryStatus.listedEventsMax)
            .compactMap { try setAsideEvent($0, of: bot) }
            .compactMap { try describe($0.location, $0.failure) }
        return status
    }

    /// Renders the events of a pending transaction in their current state. The view must contain
    /// their positions.
    package func render(
        _ pending: [DeliveryCursor.PendingEvent],
        for bot: UserID,
        skipsUnreadable: Bool
    ) throws -> DeliveryBatch {
        var batch = DeliveryBatch()
        for location in pending {
            guard let rows = try deliveryTimeline(location.roomID) else {
                batch.hasGap = true
                continue
            }
            let event = batch.read(
                location.position,
                in: rows,
                for: bot,
                now: now(),
                skipsUnreadable: skipsUnreadable
            )
            if let event { batch.events.append(event) }
        }
        return batch
    }

    /// Returns the rooms of the bot account or, for an application service, all rooms with events
    /// or device list changes after the cursor.
    fileprivate func candidateRooms(
        of integration: IntegrationRow,
        _ cursor: DeliveryCursor,
        _ namespaces: DeliveryNamespaces?
    ) async throws -> [RoomID] {
        guard namespaces != nil else {
            return try home(of: integration.account).memberships(integration.account).map(\.roomID)
        }
        let positions = integration.positions(at: cursor)
        var rooms: [RoomID] = []
        for partition in served {
            let (rows, start) = (reader(partition), positions[partition] ?? .zero)
            for (id, room) in try rows.named(rows.keys.rooms, as: RoomID.self)
            where try rows.head(room)?.lastPosition ?? .zero >= start
                || namespaces?.ownsDevices != nil
                    && rows.firstDeviceList(in: room, from: start.index) != nil
            {
                rooms.append(id)
            }
            await Task.yield()
        }
        return rooms
    }

    /// Returns the rooms whose partitions have not finished reporting a membership of `user`.
    fileprivate func roomsWithQueuedMembership(of user: UserID) throws -> [RoomID] {
        var rooms: [RoomID] = []
        for partition in served {
            try reader(partition).outbox { _, _, message in
                var bytes = ByteReader(message)
                if message.first == MembershipChanged.kind,
                    case .membershipChanged(let change)? = try? Fact(from: &bytes),
                    change.userID == user
                {
                    rooms.append(change.roomID)
                }
                return true
            }
        }
        return rooms
    }

    /// Returns the stored cursor, without the positions that a later restore has discarded. New
    /// events reuse those positions.
    fileprivate func deliveryCursor(
        of integration: IntegrationRow,
        after restores: [ClusterRestored]
    ) throws -> DeliveryCursor {
        let stored = try home(of: integration.account).deliveryCursor(of: integration.account)
        var cursor = stored ?? DeliveryCursor()
        for restore in restores where restore.timeline > cursor.timeline {
            cursor.timeline = restore.timeline
            if stored == nil, restore.at < integration.createdAt { continue }
            let positions = integration.positions(at: cursor)
            for end in restore.ends {
                let limit = DeliveryPosition(partition: end.partition, position: .after(end.last))
                cursor.rewind(to: limit, start: positions[end.partition] ?? .zero, store.directory)
            }
        }
        return cursor
    }
}
