import Synchronization

/// A thread-safe, lock-free counter metric.
package final class Counter: Sendable {
    private let value = Atomic<Int>(0)
    package init() {}
    package func add(_ amount: Int = 1) {
        precondition(amount >= 0, "a counter was increased by a negative amount")
        value.add(amount, ordering: .relaxed)
    }
    package var count: Int { value.load(ordering: .relaxed) }
}

/// A thread-safe, lock-free gauge metric.
package final class Gauge: Sendable {
    private let bits = Atomic<UInt64>(0)
    package init() {}
    package func set(_ number: Double) { bits.store(number.bitPattern, ordering: .relaxed) }
    package func set(_ number: Int) { set(Double(number)) }
    package func add(_ amount: Double) {
        var old = bits.load(ordering: .relaxed)
        while true {
            let new = (Double(bitPattern: old) + amount).bitPattern
            let result = bits.compareExchange(expected: old, desired: new, ordering: .relaxed)
            if result.exchanged { return }
            old = result.original
        }
    }
    package var value: Double { Double(bitPattern: bits.load(ordering: .relaxed)) }
}

/// A thread-safe histogram metric. Each observation holds a lock for a few nanoseconds.
package final class Histogram: Sendable {
    /// The observations up to one instant.
    package struct Snapshot: Sendable {
        /// The non-cumulative count for each bound, followed by the count of values above the last
        /// bound.
        package var counts: [Int]
        package var sum: Double
    }

    let bounds: [Double]
    private let state: Mutex<Snapshot>

    package init(bounds: [Double]) {
        precondition(
            zip(bounds, bounds.dropFirst()).allSatisfy(<),
            "the histogram's bounds are not ascending"
        )
        self.bounds = bounds
        state = Mutex(Snapshot(counts: Array(repeating: 0, count: bounds.count + 1), sum: 0))
    }

    package func observe(_ number: Double) {
        var bucket = 0
        while bucket < bounds.count, number > bounds[bucket] { bucket += 1 }
        state.withLock {
            $0.counts[bucket] += 1
            $0.sum += number
        }
    }

    package func observe(_ number: Int) { observe(Double(number)) }

    package func observe(_ duration: Duration) {
        let parts = duration.components
        observe(Double(parts.seconds) + Double(parts.attoseconds) / 1e18)
    }

    package var count: Int { snapshot.counts.reduce(0, +) }
    var snapshot: Snapshot { state.withLock(\.self) }
}
