package import MatrixModel
package import Primitives

/// The reason for which the change feed wakes a waiter.
package enum FeedWakeCause: Sendable {
    /// An event, a to-device message, a change to the account or the user's own receipt.
    case urgent
    /// Typing, another user's receipt or presence.
    case background
    /// A call of `ChangeFeed.wakeIfChanged`.
    case timeout
}

/// Wake-ups for background changes (see `BackgroundPolicy`).
///
/// A background change is visible at once to any request that reads. A waiter stays registered until
/// a thread is ready to serve it, so an urgent change can overtake at any time.
extension ChangeFeed {
    struct BackgroundDriver: Sendable {
        let schedule: @Sendable (_ milliseconds: UInt64, _ job: @escaping Wake) -> Void
        let execute: @Sendable (@escaping Wake) -> Void
        let hasQueuedRequests: @Sendable () -> Bool
        var hasTimer = false
        var hasJob = false
    }

    /// The number of wake-ups after which a job yields its thread.
    static let wakesPerJob = 16
    /// The number of subscriptions that a job examines under the lock.
    static let subscriptionsPerJob = 512

    /// Starts to wake waiters for background changes. The closures are called outside the lock.
    ///
    /// - Parameter schedule: Runs a short job after a delay.
    /// - Parameter execute: Runs a job at low priority. The job calls the waiters directly.
    /// - Parameter hasQueuedRequests: Returns whether requests are waiting for a thread.
    package func startBackground(
        schedule: @escaping @Sendable (_ milliseconds: UInt64, _ job: @escaping Wake) -> Void,
        execute: @escaping @Sendable (@escaping Wake) -> Void,
        hasQueuedRequests: @escaping @Sendable () -> Bool = { false }
    ) {
        let driver = BackgroundDriver(
            schedule: schedule,
            execute: execute,
            hasQueuedRequests: hasQueuedRequests
        )
        update { state, _ in state.driver = driver }
    }

    /// Whether requests that wait for a thread have overdrawn the budget of wake-ups.
    package var isOverloaded: Bool { state.withLock { $0.background.isOverloaded } }

    /// Records that these users have presence changes to receive, which do not appear in any log.
    package func notify(_ userIDs: [UserID]) {
        guard !userIDs.isEmpty else { return }
        update { state, _ in
            state.serial += 1
            let serial = state.serial
            let ids = userIDs.compactMap { state.subscriptionIDs[$0] }
            for id in ids { state.subscriptions[id]!.presenceSerial = serial }
            state.background.append(.presence, serial: serial, subscribers: ids)
        }
    }

    /// Records the number of a room's members as of a log index. Without it, the feed counts only the
    /// members who use this node, and treats some large rooms as small.
    package func recordMembers(
        _ count: Int,
        of roomID: RoomID,
        in partition: PartitionID,
        asOf index: LogIndex
    ) {
        state.withLock { state in
            let offset = partition.feedIndex
            guard offset < state.floors.count, let floor = state.floors[offset],
                let slot = state.slotsByRoom[roomID],
                index >= max(floor, state.slots[slot].lastRecipients)
            else { return }
            state.slots[slot].members = count
        }
    }

    /// Wakes a waiter whose time is up, if it has queued changes or a removal to receive.
    ///
    /// - Returns: False if the waiter is still registered, because nothing has changed for it.
    package func wakeIfChanged(_ waiter: FeedWaiter) -> Bool {
        update { state, woken in
            let id = waiter.subscription.id
            guard let offset = state.offset(of: waiter) else { return true }
            let waiting = state.subscriptions[id]!.waiters[offset]
            guard state.hasBackgroundChange(for: waiting, of: id) else { return false }
            let wake = state.removeWaiter(at: offset, of: id).wake
            woken.append { wake(.timeout) }
            return true
        }
    }

    /// The calls that a change of the state requires once the lock has been released.
    struct Effects {
        var wakes: [Wake]
        var timerDriver: BackgroundDriver?
        var jobDriver: BackgroundDriver?
        /// The number of jobs to start for the pending bursts.
        var burstJobs = 0
    }

    /// Changes the state under the lock, and then performs the effects.
    func update<Value: Sendable>(_ body: (inout State, _ woken: inout [Wake]) -> Value) -> Value {
        let (value, effects) = state.withLock { state in
            var woken: [Wake] = []
            let value = body(&state, &woken)
            return (value, state.effects(waking: woken))
        }
        perform(effects)
        return value
    }

    func perform(_ effects: Effects) {
        if !effects.wakes.isEmpty { dispatch(effects.wakes) }
        for _ in 0..<effects.burstJobs { dispatch([{ [weak self] in self?.wakeBurstSlice() }]) }
        effects.jobDriver?.execute { [weak self] in self?.wakeDueWaiters() }
        guard let driver = effects.timerDriver else { return }
        driver.schedule(BackgroundQueue.tickMilliseconds) { [weak self] in
            let hasQueuedRequests = driver.hasQueuedRequests()
            self?.update { state, _ in
                state.driver?.hasTimer = false
                state.background.tick(hasQueuedRequests: hasQueuedRequests)
            }
        }
    }

    /// Serves one slice of the queue. The job for the next slice is submitted first, so that one slow
    /// sync does not hold up the queue.
    private func wakeDueWaiters() {
        let wakes = update { state, _ -> [Wake] in
            state.driver?.hasJob = false
            var wakes: [Wake] = []
            for _ in 0..<Self.subscriptionsPerJob {
                let before = wakes.count
                guard before < Self.wakesPerJob, let kind = state.background.dueClass else { break }
                let (id, serial, openRoom) = state.background.removeFirst(of: kind)
                if let openRoom {
                    state.wake(id, for: serial, ifOpen: openRoom, &wakes)
                } else {
                    let scope: FeedScope = kind == .presence ? .all : .rooms
                    state.wake(id, for: serial, in: scope, .background, &wakes)
                }
                if kind != .conversation { state.background.charge(wakes: wakes.count - before) }
            }
            return wakes
        }
        for wake in wakes { wake() }
    }
}

extension ChangeFeed.State {
    /// Queues a background change for the room's subscribers, in constant time.
    mutating func enqueue(_ change: BackgroundChange, in slot: Int) {
        serial += 1
        slots[slot].backgroundSerial = serial
        let subscribers = slots[slot].subscribers
        let members = max(slots[slot].members, subscribers.count)
        let kind = background.policy.classify(change, members: members)
        let openRoom = kind.isForSmallRoom ? nil : slots[slot].roomID
        background.append(kind, serial: serial, subscribers: subscribers, openRoom: openRoom)
    }

    /// Wakes the subscription's waiters that have a large room open and have not seen its change.
    fileprivate mutating func wake(
        _ id: Int,
        for change: UInt64,
        ifOpen roomID: RoomID,
        _ woken: inout [ChangeFeed.Wake]
    ) {
        guard let due = subscriptions[id]?.largeRoomSerial else { return }
        subscriptions[id]!.largeRoomSerial = max(due, change)
        wakeWaiters(of: id, .background, &woken) {
            $0.seen < change && $0.openRooms.contains(roomID)
        }
    }

    /// Returns whether a change in one of the open rooms may have left the queue after `serial`.
    func hasDueChange(in openRooms: Set<RoomID>, of id: Int, after serial: UInt64) -> Bool {
        subscriptions[id]!.largeRoomSerial > serial
            && openRooms.contains {
                slotsByRoom[$0].map { slots[$0].backgroundSerial } ?? 0 > serial
            }
    }

    func hasBackgroundChange(for waiter: ChangeFeed.Waiter, of id: Int) -> Bool {
        waiter.isWoken(by: subscriptions[id]!.presenceSerial, in: .all)
            || waiter.isWoken(by: subscriptions[id]!.removalSerial, in: .rooms)
            || bursts.contains { waiter.isWoken(by: $0.serial, in: $0.scope) }
            || subscriptions[id]!.rooms.contains {
                waiter.isWoken(by: slots[$0].backgroundSerial, in: .rooms)
            }
    }

    /// Returns the effects of a change. The background queue has at most one timer and one job.
    mutating func effects(waking wakes: [ChangeFeed.Wake]) -> ChangeFeed.Effects {
        var effects = ChangeFeed.Effects(wakes: wakes)
        if driver?.hasTimer == false, background.needsTick {
            driver?.hasTimer = true
            effects.timerDriver = driver
        }
        if driver?.hasJob == false, background.dueClass != nil {
            driver?.hasJob = true
            effects.jobDriver = driver
        }
        if !bursts.isEmpty {
            effects.burstJobs = burstPolicy.jobsMax - burstJobs
            burstJobs = burstPolicy.jobsMax
        }
        return effects
    }
}
