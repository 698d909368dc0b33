package import Configuration
import Glibc
package import Homeserver
import Synchronization

/// Watches how full the disk is. What is still recorded then, the partitions' leaders say (`StorageSpace`).
package final class DiskReserve: Sendable {
    private let directory: String
    package let lowBytes: UInt64
    package let criticalBytes: UInt64
    private let found = Atomic<Int>(StorageSpace.enough.rawValue)

    package init(_ configuration: Configuration) {
        directory = configuration.data.directory
        lowBytes = UInt64(configuration.storage.reserveLowBytes)
        criticalBytes = UInt64(configuration.storage.reserveCriticalBytes)
        look()
    }

    /// Bytes that an ordinary user could still write there.
    package var freeBytes: UInt64 {
        var figures = statvfs()
        guard statvfs(directory, &figures) == 0 else { return .max }
        return UInt64(figures.f_bavail) * UInt64(figures.f_frsize)
    }

    /// Looks again. Returns whether it changed, and to what.
    @discardableResult
    func look() -> (changed: Bool, level: StorageSpace) {
        // Coming back takes a little more room than going: leads would move to and fro.
        let free = freeBytes / 6 * (level == .enough ? 6 : 5)
        let now: StorageSpace = free < criticalBytes ? .critical : free < lowBytes ? .low : .enough
        return (found.exchange(now.rawValue, ordering: .relaxed) != now.rawValue, now)
    }

    /// As it was found last.
    package var level: StorageSpace { StorageSpace(rawValue: found.load(ordering: .relaxed))! }
}
