import Primitives

/// A value that a `BoundedTable` can evict.
protocol Evictable: Sendable {
    /// The amount of evidence that eviction would lose.
    func weight(at now: WallTime) -> Double
}

/// A dictionary with a fixed capacity. A full table evicts the quarter of its entries that hold the
/// least evidence.
///
/// To evict an entry, an attacker must therefore fill three quarters of the table with entries that
/// hold at least as much evidence. An insertion costs amortised O(log capacity).
struct BoundedTable<Key: Hashable & Sendable, Value: Evictable>: Sendable {
    private let capacity: Int
    private(set) var entries: [Key: Value] = [:]

    init(capacity: Int) {
        precondition(capacity >= 4, "the table's capacity is less than 4")
        self.capacity = capacity
    }

    /// Calls `body` with the entry for `key`. If there is none, `initial` is inserted first.
    @inline(__always)
    mutating func update<Result>(
        _ key: Key,
        at now: WallTime,
        initial: @autoclosure () -> Value,
        _ body: (inout Value) -> Result
    ) -> Result {
        if entries.count >= capacity, entries[key] == nil { evict(at: now) }
        return body(&entries[key, default: initial()])
    }

    mutating func updateAll(_ body: (Key, inout Value) -> Void) {
        var index = entries.startIndex
        while index != entries.endIndex {
            let key = entries.keys[index]
            body(key, &entries.values[index])
            index = entries.index(after: index)
        }
    }

    mutating func remove(_ key: Key) { entries[key] = nil }

    mutating func removeAll(where isRemoved: (Key, Value) -> Bool) {
        entries = entries.filter { !isRemoved($0.key, $0.value) }
    }

    private mutating func evict(at now: WallTime) {
        let weights = entries.map { (key: $0.key, weight: $0.value.weight(at: now)) }
        for entry in weights.sorted(by: { $0.weight < $1.weight }).prefix(capacity / 4) {
            entries[entry.key] = nil
        }
    }
}
