import Homeserver
package import MatrixModel
package import Primitives

/// A handle for one user's subscription to the change feed. It is valid until the user has been
/// idle for `ChangeFeed.idleLimit`, or until a Raft snapshot replaces the account's partition.
package struct FeedSubscription: Sendable, Hashable {
    let id: Int
    let generation: UInt32
}

/// The result of `ChangeFeed.listen`: a subscription and a snapshot of the feed's positions.
package struct FeedListenResult: Sendable {
    package let subscription: FeedSubscription
    /// The serial number of the feed's last change. Pass it to `wait`.
    package let serial: UInt64
    /// Whether the subscription is new, in which case the caller must pass the user's rooms to
    /// `follow`.
    package let isNew: Bool
    package let account: AccountFloors
    let positions: [LogIndex]

    /// Returns the index up to which a partition was published when `listen` was called. A response
    /// covers changes up to this index, and later changes wake the waiter. A partition that has
    /// never been published is unbounded.
    package func bound(_ partition: PartitionID) -> LogIndex {
        let offset = partition.feedIndex
        return offset < positions.count ? positions[offset] : LogIndex(.max)
    }
}

/// For each kind of data in an account, the log index after which it has not changed, or nil if
/// that is unknown.
package struct AccountFloors: Sendable, Hashable {
    package private(set) var memberships: LogIndex?
    package private(set) var accountData: LogIndex?
    package private(set) var notificationSettings: LogIndex?
    package private(set) var devices: LogIndex?
    package private(set) var deviceCounts: LogIndex?

    init(_ index: LogIndex?) {
        memberships = index
        accountData = index
        notificationSettings = index
        devices = index
        deviceCounts = index
    }

    mutating func record(_ part: AccountPart, at index: LogIndex) {
        switch part {
        case .memberships: memberships = index
        case .accountData: accountData = index
        case .pushSettings:
            accountData = index
            notificationSettings = index
        case .devices:
            devices = index
            deviceCounts = index
        case .deviceCounts, .emptiedInbox: deviceCounts = index
        case .pushers: break
        }
    }
}

/// A handle for cancelling a registered wait.
package struct FeedWaiter: Sendable, Hashable {
    let subscription: FeedSubscription
    let serial: UInt64
}

extension ChangeFeed {
    struct Subscription {
        let userID: UserID
        /// The partition of the user's account.
        let partition: PartitionID
        let generation: UInt32
        var rooms: [Int] = []
        /// The rooms of the last activity query, and their slots. They differ from `rooms` while the
        /// partitions of a room and of the account disagree about a membership.
        var lastQuery: (rooms: [RoomID], slots: [Int]) = ([], [])
        /// The serial number of the last change that ends a wait: an urgent change, or a background
        /// change that has left the queue.
        var dueSerials = ScopeSerials()
        /// The serial number of the last background change of a large room that has left the queue.
        var largeRoomSerial: UInt64 = 0
        var presenceSerial: UInt64 = 0
        /// The serial number of the user's last removal from a room. The removal ends a wait only
        /// at its timeout, or when the account's partition has recorded it.
        var removalSerial: UInt64 = 0
        var account: AccountFloors
        var lastUsed: WallTime
        var waiters: [Waiter] = []
        var isFollowed = false
    }

    struct Waiter {
        let serial: UInt64
        /// The serial number of the last change that the request has read.
        let seen: UInt64
        let scope: FeedScope
        let openRooms: Set<RoomID>
        let wake: @Sendable (FeedWakeCause) -> Void

        func isWoken(by change: UInt64, in scope: FeedScope) -> Bool {
            seen < change && scope <= self.scope
        }
    }

    /// Finds or creates the user's subscription. The feed tracks every change for the user from
    /// this call onwards.
    ///
    /// - Parameter account: The partition of the user's account.
    /// - Parameter now: A reading of the clock that is also used for `sweep`.
    package func listen(userID: UserID, account: PartitionID, now: WallTime) -> FeedListenResult {
        state.withLock { state in
            let id = state.subscription(of: userID, account, now)
            return FeedListenResult(
                subscription: FeedSubscription(
                    id: id,
                    generation: state.subscriptions[id]!.generation
                ),
                serial: state.serial,
                isNew: !state.subscriptions[id]!.isFollowed,
                account: state.subscriptions[id]!.account,
                positions: state.positions
            )
        }
    }

    /// Subscribes to the rooms that the caller read after calling `listen`.
    ///
    /// Call `listen` again afterwards, because changes in those rooms in the meantime did not wake
    /// the subscription. Joins that the feed received in the meantime are preserved. A leave may be
    /// undone, which only causes a spurious wake-up.
    package func follow(_ subscription: FeedSubscription, rooms: some Sequence<RoomID>) {
        state.withLock { state in
            guard state.isAlive(subscription) else { return }
            let known = Set(state.subscriptions[subscription.id]!.rooms)
            for room in rooms {
                let slot = state.slot(room)
                if !known.contains(slot) { state.append(subscription.id, slot) }
            }
            state.subscriptions[subscription.id]!.isFollowed = true
        }
    }

    /// Registers a wait for the next change that affects the user. `wake` is called at most once,
    /// through the feed's dispatcher or in a background job.
    ///
    /// - Parameter openRooms: The rooms whose typing and receipts end the wait even if they are large.
    /// - Returns: Nil if a change after `serial` is due or the subscription has expired. The caller
    ///   must then read again. A change that is still queued does not prevent the wait.
    package func wait(
        _ subscription: FeedSubscription,
        after serial: UInt64,
        scope: FeedScope = .all,
        openRooms: Set<RoomID> = [],
        now: WallTime,
        _ wake: @escaping @Sendable (FeedWakeCause) -> Void
    ) -> FeedWaiter? {
        state.withLock { state in
            guard state.isAlive(subscription),
                state.subscriptions[subscription.id]!.dueSerials[scope] <= serial,
                !state.hasDueChange(in: openRooms, of: subscription.id, after: serial)
            else { return nil }
            state.waiterSerial += 1
            state.waiterCount += 1
            state.subscriptions[subscription.id]!.lastUsed = now
            state.subscriptions[subscription.id]!.waiters.append(
                Waiter(
                    serial: state.waiterSerial,
                    seen: serial,
                    scope: scope,
                    openRooms: openRooms,
                    wake: wake
                )
            )
            return FeedWaiter(subscription: subscription, serial: state.waiterSerial)
        }
    }

    /// Cancels a wait. Returns false if the waiter has already been woken.
    @discardableResult
    package func cancel(_ waiter: FeedWaiter) -> Bool {
        state.withLock { state in
            guard let offset = state.offset(of: waiter) else { return false }
            _ = state.removeWaiter(at: offset, of: waiter.subscription.id)
            return true
        }
    }

    /// Expires typing notifications and idle subscriptions. Call it about once per second.
    package func sweep(now: WallTime) {
        update { state, _ in
            for slot in state.typingRooms.sorted() { state.expireTyping(slot, now) }
            if now >= state.lastSweep.adding(milliseconds: 30_000) {
                state.lastSweep = now
                state.dropIdle(now)
            }
        }
    }
}

extension ChangeFeed.State {
    func isAlive(_ subscription: FeedSubscription) -> Bool {
        subscriptions[subscription.id]?.generation == subscription.generation
    }

    /// Returns a waiter's offset in its subscription, or nil if it is no longer registered.
    func offset(of waiter: FeedWaiter) -> Int? {
        guard isAlive(waiter.subscription) else { return nil }
        return subscriptions[waiter.subscription.id]!.waiters.firstIndex {
            $0.serial == waiter.serial
        }
    }

    mutating func removeWaiter(at offset: Int, of id: Int) -> ChangeFeed.Waiter {
        waiterCount -= 1
        return subscriptions[id]!.waiters.remove(at: offset)
    }

    mutating func wakeWaiters(
        of id: Int,
        _ cause: FeedWakeCause,
        _ woken: inout [ChangeFeed.Wake],
        where isWoken: (ChangeFeed.Waiter) -> Bool
    ) {
        while let offset = subscriptions[id]!.waiters.firstIndex(where: isWoken) {
            let wake = removeWaiter(at: offset, of: id).wake
            woken.append { wake(cause) }
        }
    }

    mutating func subscription(
        of userID: UserID,
        _ account: PartitionID,
        _ now: WallTime
    ) -> Int {
        if let known = subscriptionIDs[userID] {
            subscriptions[known]!.lastUsed = now
            return known
        }
        generation &+= 1
        let made = ChangeFeed.Subscription(
            userID: userID,
            partition: account,
            generation: generation,
            account: AccountFloors(published(account)),
            lastUsed: now
        )
        let id: Int
        if let free = freeSubscriptions.popLast() {
            id = free
            subscriptions[id] = made
        } else {
            id = subscriptions.count
            subscriptions.append(made)
        }
        subscriptionIDs[userID] = id
        return id
    }

    mutating func follow(_ id: Int, _ slot: Int) {
        guard subscriptions[id]?.rooms.contains(slot) == false else { return }
        append(id, slot)
    }

    mutating func append(_ id: Int, _ slot: Int) {
        subscriptions[id]!.rooms.append(slot)
        slots[slot].subscribers.append(id)
    }

    mutating func unfollow(_ id: Int, _ roomID: RoomID) {
        guard let slot = slotsByRoom[roomID],
            let offset = subscriptions[id]?.rooms.firstIndex(of: slot)
        else { return }
        subscriptions[id]!.rooms.remove(at: offset)
        serial += 1
        subscriptions[id]!.removalSerial = serial
        removeSubscriber(id, from: slot)
    }

    private mutating func removeSubscriber(_ id: Int, from slot: Int) {
        guard let offset = slots[slot].subscribers.firstIndex(of: id) else { return }
        slots[slot].subscribers.swapAt(offset, slots[slot].subscribers.count - 1)
        slots[slot].subscribers.removeLast()
    }

    mutating func dropIdle(_ now: WallTime) {
        for id in subscriptions.indices {
            guard let subscription = subscriptions[id], subscription.waiters.isEmpty,
                subscription.lastUsed.adding(milliseconds: ChangeFeed.idleLimit) < now
            else { continue }
            drop(id)
        }
    }

    /// Removes a subscription that has no waiters.
    mutating func drop(_ id: Int) {
        guard let subscription = subscriptions[id] else { return }
        for slot in subscription.rooms { removeSubscriber(id, from: slot) }
        subscriptionIDs[subscription.userID] = nil
        subscriptions[id] = nil
        freeSubscriptions.append(id)
    }
}
