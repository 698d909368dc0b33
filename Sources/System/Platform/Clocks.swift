import Glibc
package import Primitives

/// Reads the system's wall clock, monotonic clock and thread CPU clock.
extension WallTime {
    /// The current time of the system clock.
    package static var now: WallTime { WallTime(milliseconds: read(CLOCK_REALTIME) / 1_000_000) }
}

extension MonotonicTime {
    /// The current time. This clock keeps running while the machine is suspended, because leases
    /// and timeouts on other nodes expire during that time.
    package static var now: MonotonicTime { MonotonicTime(nanoseconds: read(CLOCK_BOOTTIME)) }
}

/// Returns the CPU time that the calling thread has used, in nanoseconds.
package func threadNanoseconds() -> UInt64 { read(CLOCK_THREAD_CPUTIME_ID) }

private func read(_ clock: clockid_t) -> UInt64 {
    var now = timespec()
    clock_gettime(clock, &now)
    return UInt64(now.tv_sec) * 1_000_000_000 + UInt64(now.tv_nsec)
}
