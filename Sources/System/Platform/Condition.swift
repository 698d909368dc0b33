import Glibc
package import Primitives

/// A lock that one thread can sleep on until somebody signals, by the monotonic clock: nobody oversleeps because
/// somebody sets the machine's time.
///
/// No POSIX condition: who returns from one releases its lock by a system call each time, and is woken
/// while the lock is still held.
///
/// `@unchecked Sendable`: what varies is touched under the lock, which never moves.
package final class Condition: @unchecked Sendable {
    private let mutex: UnsafeMutablePointer<pthread_mutex_t>
    private let bell = Semaphore()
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

    /// Wakes the thread that waits if it was signalled.
    package func unlock() {
        let wakes = isWaiting && isSignalled
        if wakes { isWaiting = false }
        isSignalled = false
        pthread_mutex_unlock(mutex)
        if wakes { bell.signal() }
    }

    /// Under the lock: whoever waits is woken once that is free.
    package func signal() { isSignalled = true }

    /// Gives the lock up until it is signalled or the time has come, and has it again on return;
    /// it may also return for no reason. False once the time has come. One thread at a time.
    ///
    /// - Parameter deadline: The time at which to stop waiting, or nil to wait indefinitely.
    package func wait(until deadline: MonotonicTime?) -> Bool {
        isWaiting = true
        pthread_mutex_unlock(mutex)
        let hasTime = sleep(until: deadline)
        pthread_mutex_lock(mutex)
        isWaiting = false
        return hasTime
    }

    private func sleep(until deadline: MonotonicTime?) -> Bool {
        if let deadline { return bell.wait(until: deadline) }
        bell.wait()
        return true
    }
}
