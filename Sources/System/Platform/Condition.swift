import Glibc
package import Primitives

/// A lock and condition variable for one waiter. Deadlines use the monotonic clock, so changes to
/// the system time do not affect them.
///
/// A POSIX condition variable is avoided because its waiter is woken while the lock is still held,
/// and needs a system call for each following unlock.
///
/// The type is `@unchecked Sendable` because the mutex, which has a stable address, protects all
/// mutable state.
package final class Condition: @unchecked Sendable {
    private let mutex: UnsafeMutablePointer<pthread_mutex_t>
    private let semaphore = Semaphore()
    private var isWaiting = false
    private var isSignalled = false

    package init() {
        mutex = .allocate(capacity: 1)
        pthread_mutex_init(mutex, nil)
    }

    deinit {
        pthread_mutex_destroy(mutex)
        mutex.deallocate()
    }

    package func lock() { pthread_mutex_lock(mutex) }

    /// Releases the lock, and wakes the waiter if `signal()` was called.
    package func unlock() {
        let wakes = isWaiting && isSignalled
        if wakes { isWaiting = false }
        isSignalled = false
        pthread_mutex_unlock(mutex)
        if wakes { semaphore.signal() }
    }

    /// Wakes the waiter at the next `unlock()`. The caller must hold the lock.
    package func signal() { isSignalled = true }

    /// Releases the lock, waits for a signal or the deadline, and reacquires the lock. Spurious
    /// wake-ups are possible, and only one thread may wait at a time.
    ///
    /// - Parameter deadline: The time at which to stop waiting, or nil to wait indefinitely.
    /// - Returns: False if the deadline has passed.
    package func wait(until deadline: MonotonicTime?) -> Bool {
        isWaiting = true
        pthread_mutex_unlock(mutex)
        let hasTime = sleep(until: deadline)
        pthread_mutex_lock(mutex)
        isWaiting = false
        return hasTime
    }

    private func sleep(until deadline: MonotonicTime?) -> Bool {
        if let deadline { return semaphore.wait(until: deadline) }
        semaphore.wait()
        return true
    }
}
