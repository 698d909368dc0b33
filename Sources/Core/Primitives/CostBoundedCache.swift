/// A cache like `GenerationalCache` that is bounded by the total cost of its values, such as their
/// size in bytes.
@usableFromInline
package struct CostBoundedCache<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    @usableFromInline typealias Entry = (value: Value, cost: Int)

    @usableFromInline var young: [Key: Entry] = [:]
    @usableFromInline var old: [Key: Entry] = [:]
    @usableFromInline var youngCost = 0
    @usableFromInline let generationMax: Int

    /// - Parameter max: The maximum total cost. A value that costs more than a quarter of it is not
    ///   cached.
    package init(max: Int) { generationMax = Swift.max(1, max / 2) }

    @inlinable package mutating func find(_ key: Key) -> Value? {
        if let entry = young[key] { return entry.value }
        guard let entry = old.removeValue(forKey: key) else { return nil }
        insert(entry, key)
        return entry.value
    }

    @inlinable package mutating func keep(_ value: Value, _ key: Key, cost: Int) {
        old[key] = nil
        guard cost <= generationMax / 2 else {
            if let replaced = young.removeValue(forKey: key) { youngCost -= replaced.cost }
            return
        }
        insert((value, cost), key)
    }

    @inlinable mutating func insert(_ entry: Entry, _ key: Key) {
        if let replaced = young.removeValue(forKey: key) { youngCost -= replaced.cost }
        if youngCost + entry.cost > generationMax {
            old = young
            young = [:]
            youngCost = 0
        }
        young[key] = entry
        youngCost += entry.cost
    }

    @inlinable package mutating func removeAll() {
        young = [:]
        old = [:]
        youngCost = 0
    }
}

/// Returns the approximate worst-case memory size of `bytes` bytes of JSON after parsing.
package func parsedCost(_ bytes: Int) -> Int { 2_048 + bytes * 12 }
