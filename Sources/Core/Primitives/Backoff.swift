/// An exponential backoff: a series of delays that double until they reach a limit.
///
/// The delays are in milliseconds, unless the owner of the value states another unit.
package struct Backoff: Sendable {
    /// The first delay of the series.
    package private(set) var first: UInt64
    package let limit: UInt64

    package init(from first: UInt64, to limit: UInt64) {
        self.first = min(first, limit)
        self.limit = limit
    }

    /// Returns the delay after a number of consecutive failures. Zero failures count as one.
    package func delay(afterFailures count: some BinaryInteger) -> UInt64 {
        let doublings = max(count, 1) - 1
        // The comparison shifts the limit, because shifting the delay could overflow.
        return first > limit >> doublings ? limit : first << doublings
    }

    /// Removes and returns the first delay, for a caller that does not count its failures.
    package mutating func next() -> UInt64 {
        defer { first = delay(afterFailures: 2) }
        return first
    }
}
