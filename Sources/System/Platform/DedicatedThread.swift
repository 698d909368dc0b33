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

    /// - Parameter name: The name that `top -H` shows after `wbl-`. Linux keeps 11 bytes of it.
    package init(name: String = "task", _ body: @escaping @Sendable () -> Void) {
        self.body = {
            setThreadName("wbl-" + name)
            body()
        }
    }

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

/// Names the calling thread if `/proc` is available. Swift cannot import `pthread_setname_np`.
private func setThreadName(_ name: String) {
    let descriptor = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    _ = write(descriptor, name, name.utf8.count)
    close(descriptor)
}

/// Sets the nice value of the calling thread only, up to 19.
package func lowerThreadPriority(by niceness: Int32) {
    setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, niceness)
}

/// A holder for a thread that its owner starts after initialisation, or never.
package final class DeferredThread: Sendable {
    private let thread = Mutex<DedicatedThread?>(nil)
    private let name: String

    package init(name: String) { self.name = name }

    package func start(_ body: @escaping @Sendable () -> Void) {
        let thread = DedicatedThread(name: name, body)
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
