/// A bounded cache that approximates LRU eviction with two generations. When the young generation
/// is full, the old one is discarded, so recently used entries survive.
@usableFromInline
package struct GenerationalCache<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    @usableFromInline var young: [Key: Value] = [:]
    @usableFromInline var old: [Key: Value] = [:]
    @usableFromInline let generationMax: Int

    /// - Parameter max: The maximum number of entries.
    package init(max: Int) { generationMax = Swift.max(1, max / 2) }

    @inlinable package mutating func find(_ key: Key) -> Value? {
        if let value = young[key] { return value }
        guard let value = old[key] else { return nil }
        keep(value, key)
        return value
    }

    /// Modifies a value in place. Returns nil if the key is not cached.
    @inlinable package mutating func change<Result>(
        _ key: Key,
        _ body: (inout Value) -> Result
    ) -> Result? {
        if let slot = young.index(forKey: key) { return body(&young.values[slot]) }
        guard var value = old[key] else { return nil }
        defer { keep(value, key) }
        return body(&value)
    }

    @inlinable package mutating func keep(_ value: Value, _ key: Key) {
        if young.count >= generationMax, young[key] == nil {
            old = young
            young = [:]
        }
        young[key] = value
    }

    @inlinable package mutating func removeAll() {
        young = [:]
        old = [:]
    }
}
