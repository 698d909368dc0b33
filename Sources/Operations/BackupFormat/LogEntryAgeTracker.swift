package import Primitives
import Synchronization

/// A tracker that measures on the monotonic clock how long log entries have existed on this node.
/// The entries' own timestamps may be in the future if the clocks of all machines were set back.
package final class LogEntryAgeTracker: Sendable {
    private struct AgeSample {
        var at: MonotonicTime
        var ends: [PartitionID: LogIndex]
    }

    /// Adjacent samples are at most an eighth of their age apart, so only a few hundred remain
    /// after years.
    private static let precision: UInt64 = 8
    private let samples = Mutex<[AgeSample]>([])

    package init() {}

    /// Records a sample.
    ///
    /// - Parameter ends: The index of each partition's last entry.
    package func record(_ ends: [PartitionID: LogIndex], now: MonotonicTime) {
        samples.withLock { samples in
            guard samples.last?.ends != ends else { return }
            var kept: [AgeSample] = []
            for sample in samples + [AgeSample(at: now, ends: ends)] {
                if kept.count > 1,
                    sample.at.nanoseconds(since: kept[kept.count - 2].at) < now.nanoseconds(
                        since: sample.at
                    ) / Self.precision
                {
                    kept.removeLast()
                }
                kept.append(sample)
            }
            samples = kept
        }
    }

    /// Returns the lag of a backup that may have stalled before this node started. The age of the
    /// entries in the first sample is unknown, so they count from the end of the backup.
    package func nanoseconds(
        behind manifest: BackupManifest,
        now: MonotonicTime,
        wall: WallTime
    ) -> UInt64 {
        let (shipped, end) = (manifest.ends, manifest.state.clock.wallTime)
        let age = nanoseconds(behind: shipped, now: now)
        let first = samples.withLock { $0.first?.ends } ?? [:]
        guard end > .zero, end < wall,
            first.contains(where: { $0.value > shipped[$0.key] ?? .zero })
        else { return age }
        return max(age, wall.milliseconds(since: end) * 1_000_000)
    }

    /// Returns the time since an entry after `shipped` was first observed, or 0 if none has been
    /// observed.
    package func nanoseconds(behind shipped: [PartitionID: LogIndex], now: MonotonicTime) -> UInt64
    {
        samples.withLock { samples in
            let first = samples.first { sample in
                sample.ends.contains { $0.value > shipped[$0.key] ?? .zero }
            }
            return first.map { now.nanoseconds(since: $0.at) } ?? 0
        }
    }
}
