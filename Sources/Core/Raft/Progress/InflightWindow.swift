package import Primitives

/// A flow control window of the append messages in flight to one follower, limited by count and by
/// bytes.
///
/// The ring buffer holds the oldest message first. It grows on demand, because a node has thousands
/// of groups and most are idle.
package struct InflightWindow: Sendable {
    private struct Flight: Sendable {
        var last: LogIndex
        var bytes: Int
    }

    private var ring: [Flight] = []
    private var start = 0
    package private(set) var count = 0
    package private(set) var bytes = 0
    private let maxCount: Int
    private let maxBytes: Int
    /// The current limit on messages in flight. Each rejection halves it and each acknowledged
    /// message raises it, because one reordered message causes all later messages to be sent again.
    private var allowed: Int
    /// The lower bound of `allowed`. Resending this many messages is cheap.
    private static let allowedMin = 16

    /// - Parameter maxBytes: A soft limit, so the message that reaches it is still sent. 0 means no
    ///   limit.
    package init(maxCount: Int, maxBytes: Int) {
        self.maxCount = maxCount
        allowed = maxCount
        self.maxBytes = maxBytes
    }

    package var isFull: Bool { count >= allowed || (maxBytes != 0 && bytes >= maxBytes) }

    /// Records a sent message whose last entry has the index `last`.
    package mutating func add(_ last: LogIndex, bytes size: Int) {
        precondition(!isFull, "the in-flight window is full")
        if count == ring.count { grow() }
        var slot = start + count
        if slot >= ring.count { slot -= ring.count }
        ring[slot] = Flight(last: last, bytes: size)
        count += 1
        bytes += size
    }

    private mutating func grow() {
        let larger = Swift.min(maxCount, Swift.max(4, ring.count * 2))
        var fresh: [Flight] = []
        fresh.reserveCapacity(larger)
        for offset in 0..<count { fresh.append(ring[(start + offset) % ring.count]) }
        while fresh.count < larger { fresh.append(Flight(last: .zero, bytes: 0)) }
        ring = fresh
        start = 0
    }

    /// Removes the messages that end at or before `index`.
    package mutating func free(upTo index: LogIndex) {
        while count > 0, ring[start].last <= index {
            bytes -= ring[start].bytes
            count -= 1
            allowed = Swift.min(maxCount, allowed + 1)
            start += 1
            if start == ring.count { start = 0 }
        }
        if count == 0 { start = 0 }
    }

    /// Halves the window after a message was lost or reordered.
    package mutating func narrow() {
        allowed = Swift.max(Swift.min(maxCount, Self.allowedMin), allowed / 2)
    }

    package mutating func reset() {
        start = 0
        count = 0
        bytes = 0
    }
}
