import CMutex

/// A non-recursive mutex for state that every request locks briefly.
///
/// On Linux, the standard `Mutex` passes ownership to a sleeping waiter. All other threads then spin
/// and sleep until that waiter gets a core, which causes a lock convoy on a busy node. Any running
/// thread can acquire this mutex as soon as it is released.
///
/// The type is `@unchecked Sendable` because the mutex protects the value.
struct UnfairMutex<Value: Sendable>: ~Copyable, @unchecked Sendable {
    private let mutex: OpaquePointer = adaptive_mutex_create()
    private let value = UnsafeMutablePointer<Value>.allocate(capacity: 1)

    init(_ initial: Value) { value.initialize(to: initial) }

    deinit {
        value.deinitialize(count: 1).deallocate()
        adaptive_mutex_destroy(mutex)
    }

    func withLock<Result>(_ body: (inout Value) -> Result) -> Result {
        adaptive_mutex_lock(mutex)
        defer { adaptive_mutex_unlock(mutex) }
        return body(&value.pointee)
    }
}
