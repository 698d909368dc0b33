import Primitives

/// A binary min-heap of future events, ordered by time. Ties are broken by insertion order, so that
/// only the seed determines a run.
struct EventHeap<Event> {
    private struct HeapKey: Comparable {
        let time: UInt64
        let sequence: UInt64
        let slot: Int

        static func < (a: HeapKey, b: HeapKey) -> Bool {
            (a.time, a.sequence) < (b.time, b.sequence)
        }
    }

    /// The heap itself. Only these keys move, and the events stay in their slots.
    private var keys = MinHeap<HeapKey>()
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
        keys.insert(HeapKey(time: time, sequence: sequence, slot: slot))
    }

    mutating func next() -> (time: UInt64, event: Event)? {
        guard let first = keys.popFirst() else { return nil }
        free.append(first.slot)
        guard let event = slots[first.slot].take() else {
            preconditionFailure("a heap entry has no event")
        }
        return (first.time, event)
    }
}
