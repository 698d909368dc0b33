import Glibc
import Synchronization

/// A POSIX thread for blocking work, such as disk I/O, that must not run on the cooperative pool.
///
/// The type is `@unchecked Sendable` because the handle is written once, before the thread can be
/// joined.
package final class DedicatedThread: @unchecked Sendable {
    private var handle = pthread_t()
    private let body: @Sendable () -> Void
    private let isJoined = Mutex(false)

    package init(_ body: @escaping @Sendable () -> Void) { self.body = body }

    /// Starts the thread. The caller must then call `join` or `detach`.
    package func start() {
        let box = Unmanaged.passRetained(self)
        let result = pthread_create(
            &handle,
            nil,
            { pointer in
                guard let pointer else { return nil }
                let thread = Unmanaged<DedicatedThread>.fromOpaque(pointer).takeRetainedValue()
                thread.body()
                return nil
            },
            box.toOpaque()
        )
        precondition(result == 0, "cannot create a thread")
    }

    /// Waits for the thread to finish. Unlike `pthread_join`, this may be called repeatedly.
    package func join() {
        isJoined.withLock { isJoined in
            if !isJoined { pthread_join(handle, nil) }
            isJoined = true
        }
    }

    /// Detaches the thread, which must not be joined afterwards.
    package func detach() { pthread_detach(handle) }
}

/// Sets the nice value of the calling thread only, up to 19.
package func lowerThreadPriority(by niceness: Int32) {
    setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, niceness)
}

/// A holder for a thread that its owner starts after initialisation, or never.
package final class DeferredThread: Sendable {
    private let thread = Mutex<DedicatedThread?>(nil)

    package init() {}

    package func start(_ body: @escaping @Sendable () -> Void) {
        let thread = DedicatedThread(body)
        self.thread.withLock { $0 = thread }
        thread.start()
    }

    /// Waits for the thread to finish. Returns immediately if it was never started.
    package func join() {
        // Joining may take a long time, so it happens outside the lock.
        let thread = self.thread.withLock { $0 }
        thread?.join()
    }
}
