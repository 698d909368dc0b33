/// A binary min-heap of future events, ordered by time. Ties are broken by insertion order, so that
/// only the seed determines a run.
struct EventHeap<Event> {
    private struct HeapKey {
        let time: UInt64
        let sequence: UInt64
        let slot: Int

        func precedes(_ other: HeapKey) -> Bool {
            (time, sequence) < (other.time, other.sequence)
        }
    }

    /// The heap itself. Only these keys move, and the events stay in their slots.
    private var keys: [HeapKey] = []
    private var slots: [Event?] = []
    private var free: [Int] = []
    private var sequence: UInt64 = 0

    var count: Int { keys.count }

    mutating func add(_ event: Event, at time: UInt64) {
        let slot: Int
        if let known = free.popLast() {
            slot = known
            slots[slot] = event
        } else {
            slot = slots.count
            slots.append(event)
        }
        sequence += 1
        keys.append(HeapKey(time: time, sequence: sequence, slot: slot))
        siftUp(from: keys.count - 1)
    }

    mutating func next() -> (time: UInt64, event: Event)? {
        guard let first = keys.first, let last = keys.popLast() else { return nil }
        if !keys.isEmpty {
            keys[0] = last
            siftDown()
        }
        free.append(first.slot)
        guard let event = slots[first.slot].take() else {
            preconditionFailure("every heap entry must have an event")
        }
        return (first.time, event)
    }

    private mutating func siftUp(from start: Int) {
        var child = start
        let moved = keys[start]
        while child > 0 {
            let parent = (child - 1) / 2
            guard moved.precedes(keys[parent]) else { break }
            keys[child] = keys[parent]
            child = parent
        }
        keys[child] = moved
    }

    private mutating func siftDown() {
        var parent = 0
        let moved = keys[0]
        while true {
            var child = parent * 2 + 1
            guard child < keys.count else { break }
            if child + 1 < keys.count, keys[child + 1].precedes(keys[child]) { child += 1 }
            guard keys[child].precedes(moved) else { break }
            keys[parent] = keys[child]
            parent = child
        }
        keys[parent] = moved
    }
}
