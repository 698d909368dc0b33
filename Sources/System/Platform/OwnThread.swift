import Glibc
import Synchronization

/// One thread of our own: what blocks on the disk must not sit on the cooperative pool.
///
/// `@unchecked Sendable`: the handle is written once, before the thread can be joined.
package final class OwnThread: @unchecked Sendable {
    private var handle = pthread_t()
    private let body: @Sendable () -> Void
    private let isJoined = Mutex(false)

    package init(_ body: @escaping @Sendable () -> Void) { self.body = body }

    /// Runs the body to its end. Either `join` or `detach` follows.
    package func start() {
        let box = Unmanaged.passRetained(self)
        let result = pthread_create(
            &handle,
            nil,
            { pointer in
                guard let pointer else { return nil }
                let thread = Unmanaged<OwnThread>.fromOpaque(pointer).takeRetainedValue()
                thread.body()
                return nil
            },
            box.toOpaque()
        )
        precondition(result == 0, "the system gives no more threads")
    }

    /// Waits for its end, as often as anybody asks: the system forgets a thread once it was joined.
    package func join() {
        isJoined.withLock { isJoined in
            if !isJoined { pthread_join(handle, nil) }
            isJoined = true
        }
    }

    /// Nobody will wait for its end.
    package func detach() { pthread_detach(handle) }
}

/// Has the calling thread, and no other, stand back behind the others of the machine, by up to 19.
package func standBack(by niceness: Int32) {
    setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, niceness)
}

/// The one thread of an object that is started some time after it was made, if ever.
package final class HeldThread: Sendable {
    private let thread = Mutex<OwnThread?>(nil)

    package init() {}

    package func start(_ body: @escaping @Sendable () -> Void) {
        let thread = OwnThread(body)
        self.thread.withLock { $0 = thread }
        thread.start()
    }

    /// Waits for its end; not at all if it was never started.
    package func join() {
        // Not under the lock: it may take long.
        let thread = self.thread.withLock { $0 }
        thread?.join()
    }
}
