import Platform
import Primitives
import Synchronization

/// A thread-safe cache whose values expire, and which is bounded by the total cost of its values.
package final class ExpiringCache<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private let entries: Mutex<CostBoundedCache<Key, (value: Value, until: MonotonicTime)>>

    package init(costMax: Int) { entries = Mutex(CostBoundedCache(max: costMax)) }

    /// Returns the value of a key, or nil if the value has expired or was evicted.
    package func value(for key: Key) -> Value? {
        let entry = entries.withLock { $0.find(key) }
        return entry.flatMap { MonotonicTime.now < $0.until ? $0.value : nil }
    }

    /// Stores a value for at most `lifetime` milliseconds.
    package func insert(_ value: Value, for key: Key, cost: Int, lifetime: UInt64) {
        let until = MonotonicTime.now.adding(milliseconds: lifetime)
        entries.withLock { $0.keep((value, until), key, cost: cost) }
    }
}
