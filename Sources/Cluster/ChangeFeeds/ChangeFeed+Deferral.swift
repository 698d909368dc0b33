/// Deferred wake-ups for low-priority changes in large rooms.
///
/// Each wake-up costs one sync response for every connected device in the room, and most wake-ups
/// are for receipts and typing. A deferred change is visible at once to any request that reads, but
/// it wakes a waiting request only if nothing else has done so within a few sweeps.
extension ChangeFeed {
    /// The largest number of subscribed users for which a room's changes are never deferred.
    package static let promptSubscribersMax = 20
    /// The number of sweeps within which other users' receipts wake a waiter.
    package static let receiptDelaySweeps: UInt64 = 5
    /// The number of sweeps within which the end of typing wakes a waiter. A message usually
    /// follows immediately, and one response then contains both.
    package static let typingEndDelaySweeps: UInt64 = 2
}

extension ChangeFeed.State {
    /// Wakes a room's waiters, in a large room only after `delay` sweeps.
    mutating func notify(
        _ slot: Int,
        withinSweeps delay: UInt64,
        _ woken: inout [ChangeFeed.Wake]
    ) {
        guard delay > 0, slots[slot].subscribers.count > ChangeFeed.promptSubscribersMax else {
            return notify(slot, &woken)
        }
        let due = sweepCount + delay
        lastDueSweep = max(lastDueSweep, due)
        for id in slots[slot].subscribers {
            guard let waiters = subscriptions[id]?.waiters.indices else { continue }
            // A request that is not waiting yet must read again, because no sweep would wake it.
            subscriptions[id]!.serial += 1
            for offset in waiters where subscriptions[id]!.waiters[offset].dueSweep > due {
                subscriptions[id]!.waiters[offset].dueSweep = due
            }
        }
    }

    /// Counts a sweep, and wakes the users who have a waiter that is due.
    mutating func wakeDeferred(_ woken: inout [ChangeFeed.Wake]) {
        sweepCount += 1
        let current = sweepCount
        guard current <= lastDueSweep else { return }
        for id in subscriptions.indices
        where subscriptions[id]?.waiters.contains(where: { $0.dueSweep <= current }) == true {
            notify(subscription: id, &woken)
        }
    }
}
