/// An object with timeouts that is confined to one event loop.
///
/// Its deadline is checked only when its slot in the `TimerWheel` is due, so postponing the
/// deadline needs no update of the wheel.
package protocol WheelEntry: AnyObject {
    /// The entry's position, which only the wheel modifies.
    var wheelPosition: WheelPosition { get set }

    /// Called when the entry's slot is due, after its removal from the wheel.
    ///
    /// - Returns: The tick at which to wake the entry again, or nil to leave it unscheduled.
    func wake(at tick: Int) -> Int?

    /// Finishes the requests in flight and accepts no new ones.
    func drain()

    /// Closes the entry immediately because the server is stopping.
    func terminate()
}

extension WheelEntry {
    package func drain() {}
    package func terminate() {}
}

/// The slot and index of an entry in a `TimerWheel`.
package struct WheelPosition {
    fileprivate var slot: Int32 = -1
    fileprivate var index: Int32 = 0

    package init() {}
}

/// A coarse timing wheel that replaces one scheduled task per request. It is confined to one event
/// loop.
package final class TimerWheel {
    private static let slotCount = 512

    package init() {}

    private var slots = [[any WheelEntry]](repeating: [], count: TimerWheel.slotCount)
    package private(set) var tick = 0
    package private(set) var count = 0

    /// Schedules the entry for tick `wanted`, or earlier if that is beyond the wheel's range. An
    /// entry that is already due sooner is not moved.
    package func schedule(_ entry: any WheelEntry, at wanted: Int) {
        let due = min(max(wanted, tick + 1), tick + Self.slotCount - 1)
        if entry.wheelPosition.slot >= 0 {
            let current = Int(entry.wheelPosition.slot)
            let currentDue =
                tick + ((current - tick) % Self.slotCount + Self.slotCount)
                % Self.slotCount
            // The current slot has already been processed, so an entry in it would wait a full
            // rotation.
            if currentDue > tick, currentDue <= due { return }
            remove(entry)
        }
        let slot = due % Self.slotCount
        entry.wheelPosition.slot = Int32(slot)
        entry.wheelPosition.index = Int32(slots[slot].count)
        slots[slot].append(entry)
        count += 1
    }

    package func remove(_ entry: any WheelEntry) {
        guard entry.wheelPosition.slot >= 0 else { return }
        let slot = Int(entry.wheelPosition.slot)
        let index = Int(entry.wheelPosition.index)
        let last = slots[slot].removeLast()
        if last !== entry {
            slots[slot][index] = last
            last.wheelPosition.index = Int32(index)
        }
        entry.wheelPosition.slot = -1
        count -= 1
    }

    /// Advances by one tick and wakes the entries that are due.
    package func advance() {
        tick += 1
        let slot = tick % Self.slotCount
        let due = slots[slot]
        guard !due.isEmpty else { return }
        slots[slot] = []
        count -= due.count
        for entry in due { entry.wheelPosition.slot = -1 }
        for entry in due {
            // Waking one entry may already have rescheduled another entry of this batch.
            guard entry.wheelPosition.slot < 0 else { continue }
            if let next = entry.wake(at: tick) { schedule(entry, at: next) }
        }
    }

    var all: [any WheelEntry] { slots.flatMap { $0 } }
}
