package import Homeserver
package import MatrixModel
package import Primitives
import Projections
import Synchronization

/// An in-memory index of recent changes that wakes this node's waiting `/sync` requests. It tracks
/// the last change of each room and account, and the users who are typing.
///
/// The feed is an optimisation; log positions remain authoritative. A room that it reports as
/// unchanged is guaranteed to be unchanged, because every applied batch passes through the feed
/// before its position becomes visible. If the feed reports that it does not know, the reader
/// queries the store.
///
/// To avoid lost wake-ups, subscribe before reading. `listen` returns a subscription and a serial
/// number, the caller reads the store, and `wait` refuses to wait if a later change is due.
/// A user's rooms are indexed once, when the subscription is created, so registering a long poll
/// takes constant time.
///
/// The feed is thread-safe. The wake-ups of one publish are dispatched together, outside the lock,
/// except for those of a burst (see `BurstPolicy`).
package final class ChangeFeed: Sendable {
    package typealias Wake = @Sendable () -> Void

    /// The time for which a subscription without waiters is retained, in milliseconds. It is longer
    /// than the gap between a client's polls.
    package static let idleLimit: UInt64 = 5 * 60 * 1_000
    /// The number of tracked rooms above which rooms without subscribers are evicted.
    package static let roomsMax = 200_000

    let state: UnfairMutex<State>
    private let observers = Mutex<[@Sendable (Change) -> Void]>([])
    private let listeners = Mutex<[@Sendable ([Change]) -> Void]>([])
    private let replacements = Atomic<UInt64>(0)
    let typingObservers = Mutex<[@Sendable (RoomID) -> Void]>([])
    let dispatch: @Sendable ([Wake]) -> Void

    /// - Parameter dispatch: Receives the urgent wake-ups of one publish, or a job that continues a
    ///   burst. It runs on any thread and must not block.
    package init(
        background: BackgroundPolicy = BackgroundPolicy(),
        bursts: BurstPolicy = BurstPolicy(),
        dispatch: @escaping @Sendable ([Wake]) -> Void
    ) {
        self.dispatch = dispatch
        state = UnfairMutex(State(background: BackgroundQueue(background), burstPolicy: bursts))
    }

    /// Registers an observer for the changes that must invalidate caches immediately.
    package func observe(_ body: @escaping @Sendable (Change) -> Void) {
        observers.withLock { $0.append(body) }
    }

    /// Registers a listener for all changes, in log order within each partition. It runs on the
    /// publishing thread and must not block. The changed rows are already readable.
    package func observeAll(_ body: @escaping @Sendable ([Change]) -> Void) {
        listeners.withLock { $0.append(body) }
    }

    /// Publishes the changes of a batch that has been applied to the state store up to `applied`.
    ///
    /// Call it before sending any response, and once per partition with no changes at startup. The
    /// rows may be readable slightly earlier, so a subscriber reads only up to the positions that
    /// were published when it called `listen`.
    package func publish(_ changes: [Change], partition: PartitionID, applied: LogIndex) {
        for case .partitionReplaced in changes { replacements.add(1, ordering: .releasing) }
        let effects = state.withLock { state -> Effects in
            var woken: [Wake] = []
            for change in changes { state.apply(change, partition, applied, &woken) }
            state.setPublished(partition, applied)
            state.recordAccountChanges(changes, at: applied)
            state.wakeMilestones(partition, &woken)
            state.evictRooms(above: Self.roomsMax)
            return state.effects(waking: woken)
        }
        announce(changes, effects)
    }

    /// Publishes that a user was locked or unlocked on this node alone, without a log entry.
    package func publishLocalLock(of user: UserID) {
        let effects = state.withLock { state -> Effects in
            var woken: [Wake] = []
            state.apply(.locked(userID: user), .control, .zero, &woken)
            return state.effects(waking: woken)
        }
        announce([.locked(userID: user)], effects)
    }

    private func announce(_ changes: [Change], _ effects: Effects) {
        let observers = observers.withLock { $0 }
        if !observers.isEmpty {
            for change in changes where change.concernsCaches {
                for observer in observers { observer(change) }
            }
        }
        if !changes.isEmpty { for listener in listeners.withLock({ $0 }) { listener(changes) } }
        perform(effects)
    }

    /// The number of `partitionReplaced` changes. It increases before their positions are published.
    package var replacementCount: UInt64 { replacements.load(ordering: .acquiring) }

    /// Returns the index up to which a partition has been published, or nil before its first
    /// publish.
    package func published(_ partition: PartitionID) -> LogIndex? {
        state.withLock { $0.published(partition) }
    }

    /// The highest position that a published event can have, for each published partition.
    package var publishedPositions: [PartitionID: StreamPosition] {
        let (indexes, floors) = state.withLock { ($0.positions, $0.floors) }
        var positions: [PartitionID: StreamPosition] = [:]
        for offset in floors.indices where floors[offset] != nil {
            positions[PartitionID(feedIndex: offset)] = StreamPosition(
                StreamPosition.after(indexes[offset]).raw - 1
            )
        }
        return positions
    }

    /// Returns the activity of each room after its `since` index, in the order of `rooms`.
    package func activity(
        of rooms: [(roomID: RoomID, partition: PartitionID, since: LogIndex)]
    ) -> [FeedActivity] {
        guard !rooms.isEmpty else { return [] }
        return state.withLock { state in
            rooms.map {
                state.activity(state.slotsByRoom[$0.roomID], $0.partition, since: $0.since)
            }
        }
    }

    /// Returns the activity of each of a user's rooms. A room outside `ranges` is unknown.
    ///
    /// The subscription caches the slots of the rooms, so no room ID is hashed or compared while the
    /// caller passes the same array.
    ///
    /// - Parameter ranges: The ranges of `rooms` to examine, each with the client's position.
    package func activity(
        of rooms: [RoomID],
        in ranges: [(rooms: Range<Int>, partition: PartitionID, since: LogIndex)],
        for subscription: FeedSubscription
    ) -> [FeedActivity] {
        var activities = [FeedActivity](repeating: .unknown, count: rooms.count)
        guard !ranges.isEmpty else { return activities }
        state.withLock { state in
            guard state.isAlive(subscription) else { return }
            let cached = state.subscriptions[subscription.id]!.lastQuery
            let slots = cached.rooms == rooms ? cached.slots : rooms.map { state.slot($0) }
            state.subscriptions[subscription.id]!.lastQuery = (rooms, slots)
            for (range, partition, since) in ranges {
                for index in range {
                    activities[index] = state.activity(slots[index], partition, since: since)
                }
            }
        }
        return activities
    }

    /// Returns the position of a room's only event in `lower..<upper`. Returns nil if there are
    /// none or several, or if the feed does not know.
    package func onlyEvent(
        in roomID: RoomID,
        of partition: PartitionID,
        from lower: StreamPosition,
        to upper: StreamPosition
    ) -> StreamPosition? {
        state.withLock { state in
            let offset = partition.feedIndex
            guard offset < state.floors.count, let floor = state.floors[offset],
                lower >= .after(floor), let slot = state.slotsByRoom[roomID]
            else { return nil }
            let last = state.slots[slot].lastEvent
            return state.slots[slot].previousEvent < lower && lower <= last && last < upper
                ? last : nil
        }
    }

    /// Returns the indexes after which a room has had no further changes of each kind.
    /// Returns nil unless the feed has seen all changes up to `applied`.
    package func changeIndexes(
        of roomID: RoomID,
        in partition: PartitionID,
        asOf applied: LogIndex
    ) -> RoomChangeIndexes? {
        state.withLock { state in
            let offset = partition.feedIndex
            guard offset < state.floors.count, let floor = state.floors[offset],
                state.positions[offset] >= applied
            else { return nil }
            let slot = state.slotsByRoom[roomID].map { state.slots[$0] } ?? RoomSlot(roomID: roomID)
            return RoomChangeIndexes(
                lastEvent: max(floor, slot.lastEvent.index),
                lastRedaction: max(floor, slot.lastRedaction),
                lastReceipt: max(floor, slot.lastReceipt),
                lastDeviceList: max(floor, slot.lastDeviceList),
                lastRecipients: max(floor, slot.lastRecipients)
            )
        }
    }

    /// The number of to-device messages that were dropped to make room for others since startup.
    package var messagesDropped: Int { state.withLock { $0.messagesDropped } }

    /// The current sizes of the feed's tables, for tests and metrics.
    package var statistics: FeedStatistics {
        state.withLock {
            FeedStatistics(
                rooms: $0.slots.count,
                subscriptions: $0.subscriptionIDs.count,
                waiters: $0.waiterCount,
                backgroundChanges: $0.background.count,
                bursts: $0.bursts.count,
                positionCount: $0.positions.count
            )
        }
    }
}

/// The sizes of a change feed's tables.
package struct FeedStatistics: Sendable, Equatable {
    package let rooms: Int
    package let subscriptions: Int
    package let waiters: Int
    /// The number of background changes that have not woken all their subscribers yet.
    package let backgroundChanges: Int
    /// The number of bursts that have not woken all their subscribers yet.
    package let bursts: Int
    /// The length of the position array, with one element per partition, that each `listen` call
    /// copies.
    package let positionCount: Int
}

/// Log indexes in a room's partition after which the room has had no further changes of each kind.
package struct RoomChangeIndexes: Sendable, Equatable {
    package let lastEvent: LogIndex
    /// The index after which no event has been redacted.
    package let lastRedaction: LogIndex
    /// The index after which no receipt and no device list has changed, and no message has expired.
    package let lastReceipt: LogIndex
    /// The index after which no member's device list has changed.
    package let lastDeviceList: LogIndex
    /// The index after which there is no member event and no `m.room.encryption` event.
    package let lastRecipients: LogIndex
}

/// The change feed's classification of a room's activity since a log index.
package enum FeedActivity: Sendable, Equatable {
    case quiet
    case changed
    case unknown
}

extension PartitionID {
    /// The partition's index in the feed's arrays. The key and audit partitions have the highest
    /// IDs and wrap around to the front. This keeps the array short, which matters because each
    /// sync pass copies it.
    var feedIndex: Int { Int(raw &+ 2) }

    init(feedIndex: Int) { self.init(UInt16(feedIndex) &- 2) }
}

extension Change {
    /// Whether the change can invalidate cached data, such as decrypted content, access tokens or a
    /// user's rooms.
    fileprivate var concernsCaches: Bool {
        switch self {
        case .keysDestroyed, .tokensRevoked, .deactivated, .locked, .media, .user(_, .memberships):
            true
        case .policy, .policiesReplaced, .linkedRoom, .roomListing: true
        case .role, .initialOwner, .initialOwnersReplaced, .profile, .partitionReplaced, .groups:
            true
        case .ipRules, .pendingIPRuleChange, .accessReplaced, .integrations: true
        default: false
        }
    }
}

extension ChangeFeed {
    /// The feed's state for one room.
    struct RoomSlot {
        let roomID: RoomID
        /// The positions of the last two events, or zero if there were none since startup.
        var lastEvent = StreamPosition.zero
        var previousEvent = StreamPosition.zero
        var lastReceipt = LogIndex.zero
        var lastRedaction = LogIndex.zero
        var lastDeviceList = LogIndex.zero
        var lastRecipients = LogIndex.zero
        /// The serial number of the last change of typing or receipts.
        var backgroundSerial: UInt64 = 0
        /// The digest of the room ID, by which a sync token refers to the room's typing state.
        var digest: UInt64 = 0
        var typing: [TypingUser] = []
        /// The combined digest of the room ID and the typing users, or zero if no user is typing.
        var typists: UInt64 = 0
        /// The subscriptions to wake, in no particular order.
        var subscribers: [Int] = []
        /// The number of members on all nodes, or zero if it is unknown.
        var members = 0
    }

    struct State: Sendable {
        var slotsByRoom: [RoomID: Int] = [:]
        var slots: [RoomSlot] = []
        /// The published index of each partition, by `feedIndex`. It is the maximum value before
        /// the first publish.
        var positions: [LogIndex] = []
        /// For each partition, the index after which the feed knows every change. It is nil before
        /// the first publish.
        var floors: [LogIndex?] = []
        var subscriptions: [Subscription?] = []
        var freeSubscriptions: [Int] = []
        var subscriptionIDs: [UserID: Int] = [:]
        var generation: UInt32 = 0
        var waiterCount = 0
        var waiterSerial: UInt64 = 0
        var messagesDropped = 0
        var accounts: [UserID: AccountChangeIndexes] = [:]
        /// The slots of the rooms in which a user is typing.
        var typingRooms: Set<Int> = []
        var lastSweep = WallTime.zero
        /// The serial number of the last change.
        var serial: UInt64 = 0
        var background: BackgroundQueue
        var driver: BackgroundDriver?
        let burstPolicy: BurstPolicy
        /// The pending bursts, in the order of their next turns.
        var bursts: [Burst] = []
        /// The number of jobs for bursts that are queued or running.
        var burstJobs = 0
        /// The number of rooms that remained after the last eviction.
        var roomsKept = 0
        /// The waits for log positions, by serial number.
        var milestones: [UInt64: Milestone] = [:]
        var milestoneSerial: UInt64 = 0
        /// For each `feedIndex`, the log index that each milestone is waiting for.
        var awaited: [Int: [UInt64: LogIndex]] = [:]

        mutating func slot(_ roomID: RoomID) -> Int {
            if let known = slotsByRoom[roomID] { return known }
            slots.append(RoomSlot(roomID: roomID, digest: UInt64(CRC32C.of(Array(roomID.utf8)))))
            slotsByRoom[roomID] = slots.count - 1
            return slots.count - 1
        }

        // MARK: Published positions

        func published(_ partition: PartitionID) -> LogIndex? {
            let offset = partition.feedIndex
            guard offset < floors.count, floors[offset] != nil else { return nil }
            return positions[offset]
        }

        mutating func setPublished(_ partition: PartitionID, _ applied: LogIndex) {
            let offset = partition.feedIndex
            while positions.count <= offset {
                positions.append(LogIndex(.max))
                floors.append(nil)
            }
            if floors[offset] == nil {
                floors[offset] = applied
                positions[offset] = applied
            } else if applied > positions[offset] {
                positions[offset] = applied
            }
        }

        func activity(
            _ slot: Int?,
            _ partition: PartitionID,
            since index: LogIndex
        ) -> FeedActivity {
            let offset = partition.feedIndex
            let isKnown = offset < floors.count && floors[offset].map { index >= $0 } == true
            guard let slot else { return isKnown ? .quiet : .unknown }
            if slots[slot].lastReceipt > index { return .changed }
            if slots[slot].lastEvent.index > index { return .changed }
            return isKnown ? .quiet : .unknown
        }

        // MARK: Changes

        mutating func apply(
            _ change: Change,
            _ partition: PartitionID,
            _ applied: LogIndex,
            _ woken: inout [Wake]
        ) {
            switch change {
            case .room(let roomID, let position):
                let slot = slot(roomID)
                if position > slots[slot].lastEvent {
                    slots[slot].previousEvent = slots[slot].lastEvent
                    slots[slot].lastEvent = position
                }
                notify(slot, in: .rooms, &woken)
            case .redaction(let roomID, let index):
                let slot = slot(roomID)
                slots[slot].lastRedaction = max(slots[slot].lastRedaction, index)
            case .deviceLists(let roomID, let index):
                let slot = slot(roomID)
                slots[slot].lastDeviceList = max(slots[slot].lastDeviceList, index)
                slots[slot].lastReceipt = max(slots[slot].lastReceipt, index)
                notify(slot, in: .account, &woken)
            case .recipients(let roomID, let index):
                let slot = slot(roomID)
                slots[slot].lastRecipients = max(slots[slot].lastRecipients, index)
                slots[slot].members = 0
                notify(slot, in: .account, &woken)
            case .receipts(let roomID, let index, let readers):
                let slot = slot(roomID)
                slots[slot].lastReceipt = max(slots[slot].lastReceipt, index)
                // A receipt clears the unread count on the reader's other devices.
                for reader in readers {
                    guard let id = subscriptionIDs[reader] else { continue }
                    notify(subscription: id, in: .rooms, &woken)
                }
                enqueue(.receipt, in: slot)
            case .membership(let userID, let roomID, let membership):
                if membership != "join" { stopTyping(userID, in: roomID) }
                guard let id = subscriptionIDs[userID] else { break }
                if membership == "join" {
                    follow(id, slot(roomID))
                } else {
                    // The next round of a burst will not include the user.
                    if bursts.contains(where: { $0.roomID == roomID }) {
                        notify(subscription: id, &woken)
                    }
                    unfollow(id, roomID)
                }
            case .user(let userID, let part):
                guard let id = subscriptionIDs[userID] else { break }
                subscriptions[id]?.account.record(part, at: applied)
                guard part != .emptiedInbox else { break }
                notify(subscription: id, &woken)
            case .deactivated(let userID), .locked(let userID):
                guard let id = subscriptionIDs[userID] else { break }
                notify(subscription: id, &woken)
            case .tokensRevoked(let userID, _):
                // A request that is waiting with a revoked token must be woken.
                guard let id = subscriptionIDs[userID] else { break }
                notify(subscription: id, &woken)
            case .partitionReplaced: forgetChanges(of: partition, upTo: applied, &woken)
            case .ipRules, .pendingIPRuleChange, .accessReplaced, .integrations, .deliveryCursor,
                .delayedEvent, .initialOwnersReplaced:
                break
            case .policy, .policiesReplaced, .accountHome: break
            case .messagesDropped(let count): messagesDropped += count
            case .outbox, .keyBlock, .keysDestroyed, .media, .role, .initialOwner, .profile: break
            case .groups, .linkedRoom, .roomListing, .toDevice, .keysClaimed: break
            }
        }

        /// Records that the changes up to `applied` are unknown, and wakes all waiters.
        private mutating func forgetChanges(
            of partition: PartitionID,
            upTo applied: LogIndex,
            _ woken: inout [Wake]
        ) {
            setPublished(partition, applied)
            floors[partition.feedIndex] = positions[partition.feedIndex]
            for slot in slots.indices { slots[slot].members = 0 }
            for id in subscriptions.indices {
                notify(subscription: id, &woken)
                // The user's rooms and account may have changed, and a new subscription reads both.
                if subscriptions[id]?.partition == partition { drop(id) }
            }
        }

        mutating func notify(_ slot: Int, in scope: FeedScope, _ woken: inout [Wake]) {
            guard slots[slot].subscribers.count <= burstPolicy.subscribersMax else {
                return startBurst(in: slot, scope)
            }
            for id in slots[slot].subscribers { notify(subscription: id, in: scope, &woken) }
        }

        mutating func notify(
            subscription id: Int,
            in scope: FeedScope = .account,
            _ woken: inout [Wake]
        ) {
            #if PLANTED_BUGS
            if PlantedBug.queuedPollNotWoken.isActive,
                let waiter = subscriptions[id]?.waiters.first,
                hasBackgroundChange(for: waiter, of: id)
            {
                return
            }
            #endif
            serial += 1
            wake(id, for: serial, in: scope, .urgent, &woken)
        }

        /// Wakes the subscription's waiters that have not seen the change with the given serial number.
        ///
        /// - Parameter scope: The narrowest scope that includes the change.
        mutating func wake(
            _ id: Int,
            for change: UInt64,
            in scope: FeedScope,
            _ cause: FeedWakeCause,
            _ woken: inout [Wake]
        ) {
            guard let due = subscriptions[id]?.dueSerials[scope], due < change else { return }
            subscriptions[id]!.dueSerials.record(change, in: scope)
            wakeWaiters(of: id, cause, &woken) { $0.isWoken(by: change, in: scope) }
        }

        /// Evicts rooms that have no subscribers and no typing users once there are more than
        /// `limit` rooms. The floors then advance to the published positions, because earlier
        /// changes are no longer known.
        ///
        /// Eviction scans all rooms and frees little if most have subscribers, so it does not run
        /// again until the table has grown by half.
        mutating func evictRooms(above limit: Int) {
            guard slots.count > max(limit, roomsKept + roomsKept / 2) else { return }
            var kept: [RoomSlot] = []
            var moved: [Int: Int] = [:]
            for (number, slot) in slots.enumerated()
            where !slot.subscribers.isEmpty || !slot.typing.isEmpty {
                moved[number] = kept.count
                kept.append(slot)
            }
            slots = kept
            roomsKept = kept.count
            slotsByRoom = [:]
            for (number, slot) in kept.enumerated() { slotsByRoom[slot.roomID] = number }
            typingRooms = Set(typingRooms.compactMap { moved[$0] })
            for id in subscriptions.indices {
                guard let rooms = subscriptions[id]?.rooms else { continue }
                subscriptions[id]?.rooms = rooms.compactMap { moved[$0] }
                subscriptions[id]?.lastQuery = ([], [])
            }
            raiseFloors()
        }

        /// Records that the changes up to the published positions are no longer known.
        mutating func raiseFloors() {
            for offset in floors.indices where floors[offset] != nil {
                floors[offset] = positions[offset]
            }
        }
    }
}
