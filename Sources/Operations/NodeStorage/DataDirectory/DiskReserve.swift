package import Configuration
import Glibc
package import Homeserver
import Platform
import Primitives
import Synchronization

/// A monitor of free disk space. Partition leaders use its level to decide which writes to accept
/// (see `StorageSpace`).
package final class DiskReserve: Sendable {
    private let directory: String
    package let lowBytes: UInt64
    package let criticalBytes: UInt64
    private let found = Atomic<UInt8>(StorageSpace.enough.rawValue)
    private let hourMilliseconds: UInt64
    /// The trend of the used space, and the size of the file system at the last measurement.
    private let usage = Mutex((trend: DiskTrend(), totalBytes: UInt64(0)))

    /// Nil in a process that runs no node.
    private let ballast: Ballast?

    /// - Parameter keepsBallast: Whether to create and release the ballast file.
    package init(_ configuration: Configuration, keepsBallast: Bool = false) {
        ballast = keepsBallast ? Ballast(configuration) : nil
        directory = configuration.data.directory
        lowBytes = UInt64(configuration.storage.reserveLowBytes)
        criticalBytes = UInt64(configuration.storage.reserveCriticalBytes)
        hourMilliseconds = UInt64(configuration.testing.diskTrendHourSeconds) * 1_000
        refresh()
    }

    /// The number of bytes available to an unprivileged user.
    package var freeBytes: UInt64 {
        var statistics = statvfs()
        guard statvfs(directory, &statistics) == 0 else { return .max }
        return UInt64(statistics.f_bavail) * UInt64(statistics.f_frsize)
    }

    /// The size of the file system in bytes, or 0 if it cannot be determined. As in the percentage
    /// that `df` shows, the free blocks that are reserved for root are excluded.
    package var totalBytes: UInt64 {
        var statistics = statvfs()
        guard statvfs(directory, &statistics) == 0 else { return 0 }
        let used = statistics.f_blocks - min(statistics.f_bfree, statistics.f_blocks)
        return UInt64(used + statistics.f_bavail) * UInt64(statistics.f_frsize)
    }

    /// Returns the free space that uploads and imports must leave on a disk of the given size, so
    /// that they never stop messages.
    package static func uploadReserve(lowBytes: UInt64, totalBytes: UInt64) -> UInt64 {
        lowBytes == 0 ? 0 : max(2 * lowBytes, totalBytes / 10)
    }

    /// The free space that uploads and imports must leave on this disk.
    package var uploadReserveBytes: UInt64 {
        Self.uploadReserve(lowBytes: lowBytes, totalBytes: usage.withLock { $0.totalBytes })
    }

    /// The space that copies of accepted data may still use. They must leave less than uploads, so
    /// that a full node can be replaced with one of the same size.
    package var bytesForCopies: UInt64 {
        let free = freeBytes
        let aboveLow = free - min(free, lowBytes)
        return aboveLow - min(aboveLow, lowBytes / 2)
    }

    /// Whether new files may be written. It measures anew, because they can fill a disk in seconds.
    package var hasSpaceForUploads: Bool { freeBytes >= uploadReserveBytes }

    /// Whether files that the cluster has already accepted may be written.
    package var hasSpaceForCopies: Bool { bytesForCopies > 0 }

    /// Whether the space is almost gone, and would not last for a backlog of log entries.
    package var isExhausted: Bool { freeBytes < UInt64(ballast?.bytes ?? 0) / 4 * 3 }

    /// Describes the lack of space for a second copy of these databases, or returns nil if it fits.
    package func shortage(forCopyOf databases: [String]) throws -> String? {
        let size = try databases.reduce(0) { size, name in
            try fileNames(in: "\(directory)/\(name)").reduce(size) {
                $0 + fileSize("\(directory)/\(name)/\($1)")
            }
        }
        let free = freeBytes
        guard free <= UInt64(size) else { return nil }
        return
            "\(size >> 20) MiB of free space in \(directory), but only \(free >> 20) MiB is available"
    }

    /// Measures the free space again. Returns the level and whether it changed.
    @discardableResult
    package func refresh() -> (changed: Bool, level: StorageSpace) {
        let (available, total) = (freeBytes, totalBytes)
        if available <= total {
            let hour = MonotonicTime.now.milliseconds / hourMilliseconds
            usage.withLock {
                $0.trend.record(usedBytes: total - available, hour: hour)
                $0.totalBytes = total
            }
        }
        // Hysteresis: leaving a low level needs extra space, otherwise leadership would move back
        // and forth.
        let usable = available - min(available, ballast?.releasedBytes ?? 0)
        let free = usable / 6 * (level == .enough ? 6 : 5)
        let now: StorageSpace = free < criticalBytes ? .critical : free < lowBytes ? .low : .enough
        if now == .critical { ballast?.release() } else { ballast?.create() }
        return (found.exchange(now.rawValue, ordering: .relaxed) != now.rawValue, now)
    }

    /// The growth of the used space, or nil during the first hours after the start.
    package var growthBytesPerDay: Int64? { usage.withLock { $0.trend.bytesPerDay } }

    /// The evidence that the low reserve will soon be reached, or nil. It does not access the disk.
    package var prediction: String? {
        let (trend, total) = usage.withLock { $0 }
        guard let rate = trend.bytesPerDay,
            let days = trend.days(until: total - min(total, lowBytes))
        else { return nil }
        return "The used space grows by \(rate >> 20) MiB per day. At this rate, writes will be "
            + "rejected within \(days == 1 ? "a day" : "\(days) days")."
    }

    /// The level at the last measurement.
    package var level: StorageSpace { StorageSpace(rawValue: found.load(ordering: .relaxed))! }
}
