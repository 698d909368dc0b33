import Synchronization

/// The identifier that connects an HTTP response with its log lines.
package struct RequestID: Sendable, CustomStringConvertible {
    private static let counter = Atomic<UInt64>(0)

    private let bits: UInt64

    /// Creates a new ID. The process's random hash seed makes the IDs of nodes differ, and hides the
    /// number of requests from clients.
    package init() {
        let number = Self.counter.wrappingAdd(1, ordering: .relaxed).newValue
        bits = UInt64(truncatingIfNeeded: number.hashValue)
    }

    /// Exactly 15 hexadecimal digits, which is the longest string that needs no allocation.
    package var description: String { String((bits >> 4) | (1 << 59), radix: 16) }
}
