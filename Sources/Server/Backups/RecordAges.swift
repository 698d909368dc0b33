package import Primitives
import Synchronization

/// For how long records have been here, by a clock that nobody sets. What they say of their time themselves may lie ahead
/// of it, where that of all machines was set back.
package final class RecordAges: Sendable {
    private struct Look {
        var at: MonotonicTime
        var ends: [PartitionID: LogIndex]
    }

    /// Two looks that are kept are no further apart than an eighth of their age: a few hundred, after years.
    private static let precision: UInt64 = 8
    private let looks = Mutex<[Look]>([])

    package init() {}

    /// - Parameter ends: The last record of each partition.
    package func note(_ ends: [PartitionID: LogIndex], now: MonotonicTime) {
        looks.withLock { looks in
            guard looks.last?.ends != ends else { return }
            var kept: [Look] = []
            for look in looks + [Look(at: now, ends: ends)] {
                if kept.count > 1,
                    look.at.nanoseconds(since: kept[kept.count - 2].at) < now.nanoseconds(
                        since: look.at
                    ) / Self.precision
                {
                    kept.removeLast()
                }
                kept.append(look)
            }
            looks = kept
        }
    }

    /// How long ago anything was here first that lies behind these records; 0 where nobody has seen that yet.
    package func nanoseconds(behind shipped: [PartitionID: LogIndex], now: MonotonicTime) -> UInt64
    {
        looks.withLock { looks in
            let first = looks.first { look in
                look.ends.contains { $0.value > shipped[$0.key] ?? .zero }
            }
            return first.map { now.nanoseconds(since: $0.at) } ?? 0
        }
    }
}
