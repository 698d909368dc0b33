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

/// Returns a reading of `threadNanoseconds` that is at most 5 ms old. The precise clock requires a
/// system call, which is too costly for very short jobs.
package func coarseThreadNanoseconds() -> UInt64 {
    typealias Reading = (expiry: UInt64, value: UInt64)
    let memory = pthread_getspecific(readingKey) ?? calloc(1, MemoryLayout<Reading>.size)!
    let reading = memory.bindMemory(to: Reading.self, capacity: 1)
    if reading.pointee.expiry == 0 { pthread_setspecific(readingKey, memory) }
    let now = MonotonicTime.now.nanoseconds
    if now >= reading.pointee.expiry { reading.pointee = (now + 5_000_000, threadNanoseconds()) }
    return reading.pointee.value
}

/// The thread-local storage key of the last reading of the thread's CPU time.
private let readingKey: pthread_key_t = {
    var key = pthread_key_t()
    let result = pthread_key_create(&key) { free($0) }
    precondition(result == 0, "cannot create a thread-local storage key")
    return key
}()

private func read(_ clock: clockid_t) -> UInt64 {
    var now = timespec()
    clock_gettime(clock, &now)
    return UInt64(now.tv_sec) * 1_000_000_000 + UInt64(now.tv_nsec)
}
