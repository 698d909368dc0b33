package import Encryption
package import Primitives

/// The least-recently-used policy for local copies of offloaded files.
package struct BlobCache: Sendable {
    /// The time for which a file that exceeds the whole cache stays after a read. A series of range
    /// requests would otherwise download it once for each range.
    private static let graceMilliseconds: UInt64 = 5_000
    private static let blockBytes = 4_096

    private var entries: [Digest: (bytes: Int, usedAt: MonotonicTime)] = [:]
    /// The disk space of all entries.
    package private(set) var bytes = 0

    package init() {}

    /// Adds a file, or records a later use of it.
    package mutating func insert(_ blob: Digest, bytes size: Int, usedAt: MonotonicTime) {
        let entry = (max(size, Self.blockBytes), max(usedAt, entries[blob]?.usedAt ?? .zero))
        bytes += entry.0 - (entries.updateValue(entry, forKey: blob)?.bytes ?? 0)
    }

    package mutating func remove(_ blob: Digest) {
        bytes -= entries.removeValue(forKey: blob)?.bytes ?? 0
    }

    /// Removes and returns the files to delete. A full cache frees a tenth, so that sorting is rare.
    package mutating func evict(
        limit: Int,
        keeping pinned: Set<Digest>,
        now: MonotonicTime
    ) -> [Digest] {
        guard bytes > limit else { return [] }
        let candidates = entries.filter { !pinned.contains($0.key) }
            .sorted { $0.value.usedAt < $1.value.usedAt }
        let target = limit / 10 * 9
        // An oversized file does not displace the others.
        var evicted = candidates.filter { $0.value.bytes > target }
        var excess = bytes - target - evicted.reduce(0) { $0 + $1.value.bytes }
        if let last = evicted.last,
            now < last.value.usedAt.adding(milliseconds: Self.graceMilliseconds)
        {
            evicted.removeLast()
        }
        for entry in candidates where excess > 0 && entry.value.bytes <= target {
            evicted.append(entry)
            excess -= entry.value.bytes
        }
        for entry in evicted { remove(entry.key) }
        return evicted.map(\.key)
    }
}
