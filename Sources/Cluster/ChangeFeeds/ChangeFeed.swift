package import Homeserver
import Keyspace
package import MatrixModel
package import Primitives
import Synchronization

/// Tells this node's waiting syncs what its own replicas have applied, and keeps what it learns
/// on the way: which rooms and accounts were quiet since when, and who is typing where.
///
/// A hint, never the truth: positions decide. What the feed calls quiet *is* quiet, because
/// every applied batch passes through it before the applied position is shown to anybody; what it
/// does not know it says so, and the reader asks the store.
///
/// Waiting goes by the rule "listen, then look": `listen` gives a subscription and its serial,
/// the caller looks at the store, and `wait` takes the serial back and refuses when something
/// happened since. A user's rooms are indexed once, when the subscription is made; registering a
/// long poll costs the same for ten rooms as for ten thousand.
///
/// Safe from any thread. Wake-ups are handed over outside the lock, all of one publish at once.
package final class ChangeFeed: Sendable {
    package typealias Wake = @Sendable () -> Void

    /// How long a subscription nobody waits on is kept, in milliseconds: longer than a client
    /// takes between two polls.
    package static let idleLimit: UInt64 = 5 * 60 * 1_000
    /// Rooms remembered at most; above it those that nobody follows are forgotten.
    package static let roomsMax = 200_000

    let state: Mutex<State>
    private let observers = Mutex<[@Sendable (Change) -> Void]>([])
    private let listeners = Mutex<[@Sendable ([Change]) -> Void]>([])
    private let handOver: @Sendable ([Wake]) -> Void

    /// - Parameter handOver: takes the wake-ups of one publish, on the publishing thread; must not block.
    package init(handOver: @escaping @Sendable ([Wake]) -> Void) {
        self.handOver = handOver
        state = Mutex(State())
    }

    /// What `observe` tells: changes that caches elsewhere must heed at once.
    package func observe(_ body: @escaping @Sendable (Change) -> Void) {
        observers.withLock { $0.append(body) }
    }

    /// Tells all changes there are, in the order of each partition, on the publishing thread, which must not be held
    /// up. Their rows can be read by then.
    package func hearAll(_ body: @escaping @Sendable ([Change]) -> Void) {
        listeners.withLock { $0.append(body) }
    }

    /// A batch of `partition` is in the state database up to `applied`. Call it before any answer
    /// leaves; once per partition with no changes when the node starts. Readers may see the rows a
    /// moment earlier: who listens reads no further than what was published when it began.
    package func publish(_ changes: [Change], partition: PartitionID, applied: LogIndex) {
        let wakes = state.withLock { state -> [Wake] in
            var woken: [Wake] = []
            for change in changes { state.note(change, partition, applied, &woken) }
            state.setPublished(partition, applied)
            state.pass(partition, &woken)
            state.forgetRooms(above: Self.roomsMax)
            return woken
        }
        let observers = observers.withLock { $0 }
        if !observers.isEmpty {
            for change in changes where change.concernsCaches {
                for observer in observers { observer(change) }
            }
        }
        if !changes.isEmpty { for listener in listeners.withLock({ $0 }) { listener(changes) } }
        deliver(wakes)
    }

    func deliver(_ wakes: [Wake]) {
        if !wakes.isEmpty { handOver(wakes) }
    }

    /// How far a partition was published; nil before its first publish.
    package func published(_ partition: PartitionID) -> LogIndex? {
        state.withLock { $0.published(partition) }
    }

    /// What is known of rooms since an index each, exclusive, in their order.
    package func activity(
        of rooms: [(roomID: RoomID, partition: PartitionID, since: LogIndex)]
    ) -> [FeedActivity] {
        guard !rooms.isEmpty else { return [] }
        return state.withLock { state in
            rooms.map { state.activity($0.roomID, $0.partition, since: $0.since) }
        }
    }

    /// The only event that came to a room between two places; nil where more came or none, or that is not known.
    package func onlyEvent(
        in roomID: RoomID,
        of partition: PartitionID,
        from lower: StreamPosition,
        to upper: StreamPosition
    ) -> StreamPosition? {
        state.withLock { state in
            let place = partition.feedPlace
            guard place < state.floors.count, let floor = state.floors[place],
                lower >= .after(floor), let slot = state.slotsByRoom[roomID]
            else { return nil }
            let last = state.slots[slot].lastEvent
            return state.slots[slot].lastButOne < lower && lower <= last && last < upper
                ? last : nil
        }
    }

    /// From here on no receipt of a room changed; nil for unknown.
    package func lastReceipt(in roomID: RoomID, of partition: PartitionID) -> LogIndex? {
        state.withLock { state in
            let place = partition.feedPlace
            guard place < state.floors.count, let floor = state.floors[place] else { return nil }
            return max(
                floor,
                state.slotsByRoom[roomID].map { state.slots[$0].lastReceipt } ?? .zero
            )
        }
    }

    /// Since when nothing came to a room's timeline, or changed in it; nil where that is not known of all up to
    /// `applied`.
    package func standing(
        of roomID: RoomID,
        in partition: PartitionID,
        asOf applied: LogIndex
    ) -> FeedStanding? {
        state.withLock { state in
            let place = partition.feedPlace
            guard place < state.floors.count, let floor = state.floors[place],
                state.positions[place] >= applied
            else { return nil }
            guard let slot = state.slotsByRoom[roomID] else {
                return FeedStanding(lastEvent: floor, lastRedaction: floor)
            }
            return FeedStanding(
                lastEvent: max(floor, state.slots[slot].lastEvent.index),
                lastRedaction: max(floor, state.slots[slot].lastRedaction)
            )
        }
    }

    /// Messages to devices that had to make room for others, since the start.
    package var messagesDropped: Int { state.withLock { $0.messagesDropped } }

    /// Everything at once, for tests and metrics.
    package var statistics: FeedStatistics {
        state.withLock {
            FeedStatistics(
                rooms: $0.slots.count,
                subscriptions: $0.subscriptionIDs.count,
                waiters: $0.waiterCount,
                places: $0.positions.count
            )
        }
    }
}

package struct FeedStatistics: Sendable, Equatable {
    package let rooms: Int
    package let subscriptions: Int
    package let waiters: Int
    /// What is copied for each listener: one position per partition.
    package let places: Int
}

/// Entries of a room's partition, no later than the last ones that did something to the room.
package struct FeedStanding: Sendable, Equatable {
    package let lastEvent: LogIndex
    /// The last one that emptied an event.
    package let lastRedaction: LogIndex
}

package enum FeedActivity: Sendable, Equatable {
    case quiet
    /// Events came, and no receipts.
    case said
    case changed
    case unknown
}

extension PartitionID {
    /// Where the feed keeps a partition. Keys and audit, whose numbers are the greatest, come
    /// first: the array stays as short as there are partitions, and is copied while a sync looks.
    var feedPlace: Int { Int(raw &+ 2) }
}

extension Change {
    /// Opened content, access tokens or somebody's rooms may be cached beyond it.
    fileprivate var concernsCaches: Bool {
        switch self {
        case .keysDestroyed, .tokensVoided, .deactivated, .locked, .media, .user(_, .memberships):
            true
        case .role, .founder: true
        case .list, .listTrial: true
        default: false
        }
    }
}

extension ChangeFeed {
    /// One room as the feed knows it.
    struct RoomSlot {
        let roomID: RoomID
        /// The latest event and the one before, zero for none since the start.
        var lastEvent = StreamPosition.zero
        var lastButOne = StreamPosition.zero
        var lastReceipt = LogIndex.zero
        var lastRedaction = LogIndex.zero
        var typing: [TypingUser] = []
        /// Digests of the room and of who types there, zero for nobody.
        var typists: UInt64 = 0
        /// Subscriptions to wake, in no order.
        var subscribers: [Int] = []
    }

    struct State: Sendable {
        var slotsByRoom: [RoomID: Int] = [:]
        var slots: [RoomSlot] = []
        /// By place of the partition; the greatest number where nothing was published yet.
        var positions: [LogIndex] = []
        /// Likewise: from here on every change is known. Nil before the first publish.
        var floors: [LogIndex?] = []
        var subscriptions: [Subscription?] = []
        var freeSubscriptions: [Int] = []
        var subscriptionIDs: [UserID: Int] = [:]
        var generation: UInt32 = 0
        var waiterCount = 0
        var waiterSerial: UInt64 = 0
        var messagesDropped = 0
        /// Rooms where somebody types.
        var typingRooms: Set<Int> = []
        var lastSweep = WallTime.zero
        /// Rooms that were left when some were last forgotten.
        var roomsKept = 0
        /// Who waits for positions, by serial.
        var milestones: [UInt64: Milestone] = [:]
        var milestoneSerial: UInt64 = 0
        /// By place of the partition: which milestones wait for which index of it.
        var awaited: [Int: [UInt64: LogIndex]] = [:]

        mutating func slot(_ roomID: RoomID) -> Int {
            if let known = slotsByRoom[roomID] { return known }
            slots.append(RoomSlot(roomID: roomID))
            slotsByRoom[roomID] = slots.count - 1
            return slots.count - 1
        }

        // MARK: Positions

        func published(_ partition: PartitionID) -> LogIndex? {
            let place = partition.feedPlace
            guard place < floors.count, floors[place] != nil else { return nil }
            return positions[place]
        }

        mutating func setPublished(_ partition: PartitionID, _ applied: LogIndex) {
            let place = partition.feedPlace
            while positions.count <= place {
                positions.append(LogIndex(.max))
                floors.append(nil)
            }
            if floors[place] == nil {
                floors[place] = applied
                positions[place] = applied
            } else if applied > positions[place] {
                positions[place] = applied
            }
        }

        func activity(
            _ roomID: RoomID,
            _ partition: PartitionID,
            since index: LogIndex
        ) -> FeedActivity {
            let place = partition.feedPlace
            let isKnown = place < floors.count && floors[place].map { index >= $0 } == true
            guard let slot = slotsByRoom[roomID] else { return isKnown ? .quiet : .unknown }
            if slots[slot].lastReceipt > index { return .changed }
            if slots[slot].lastEvent.index > index { return isKnown ? .said : .changed }
            return isKnown ? .quiet : .unknown
        }

        // MARK: Changes

        mutating func note(
            _ change: Change,
            _ partition: PartitionID,
            _ applied: LogIndex,
            _ woken: inout [Wake]
        ) {
            switch change {
            case .room(let roomID, let position):
                let slot = slot(roomID)
                if position > slots[slot].lastEvent {
                    slots[slot].lastButOne = slots[slot].lastEvent
                    slots[slot].lastEvent = position
                }
                ring(slot, &woken)
            case .redaction(let roomID, let index):
                let slot = slot(roomID)
                slots[slot].lastRedaction = max(slots[slot].lastRedaction, index)
            case .receipts(let roomID, let index), .deviceLists(let roomID, let index):
                let slot = slot(roomID)
                slots[slot].lastReceipt = max(slots[slot].lastReceipt, index)
                ring(slot, &woken)
            case .membership(let userID, let roomID, let membership):
                if membership != "join" { stopTyping(userID, in: roomID, &woken) }
                guard let id = subscriptionIDs[userID] else { break }
                if membership == "join" {
                    follow(id, slot(roomID))
                } else {
                    unfollow(id, roomID)
                }
            case .user(let userID, let part):
                guard let id = subscriptionIDs[userID] else { break }
                subscriptions[id]?.account.note(part, at: applied)
                ring(subscription: id, &woken)
            case .deactivated(let userID), .locked(let userID):
                guard let id = subscriptionIDs[userID] else { break }
                ring(subscription: id, &woken)
            case .tokensVoided(let userID, _):
                // Whoever waits with a token that is void now must be told.
                guard let id = subscriptionIDs[userID] else { break }
                ring(subscription: id, &woken)
            case .list, .listTrial: break
            case .messagesDropped(let count): messagesDropped += count
            case .outbox, .keyBlock, .keysDestroyed, .media, .role, .founder: break
            }
        }

        mutating func ring(_ slot: Int, _ woken: inout [Wake]) {
            for id in slots[slot].subscribers { ring(subscription: id, &woken) }
        }

        mutating func ring(subscription id: Int, _ woken: inout [Wake]) {
            guard subscriptions[id] != nil else { return }
            subscriptions[id]!.serial += 1
            guard !subscriptions[id]!.waiters.isEmpty else { return }
            waiterCount -= subscriptions[id]!.waiters.count
            for waiter in subscriptions[id]!.waiters { woken.append(waiter.wake) }
            subscriptions[id]!.waiters.removeAll(keepingCapacity: true)
        }

        /// Forgets rooms that nobody follows once there are too many. What was known of quiet
        /// rooms ends at the positions published so far.
        ///
        /// Where people follow more rooms than that, there is little to forget: it waits until half as many
        /// came again, for it goes through all of them.
        mutating func forgetRooms(above limit: Int) {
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
            }
            for place in floors.indices where floors[place] != nil {
                floors[place] = positions[place]
            }
        }
    }
}
