import Glibc
import Primitives

/// A time limit for the system calls on a file system that can stop responding, such as NFS.
///
/// Such calls cannot be interrupted. Each runs on its own thread, which the caller abandons.
package struct FileTimeLimit: Sendable {
    /// The number of abandoned calls that have not returned, by path.
    private static let overdue = Shared<[ByteString: Int]>([:])

    private let path: String
    private let milliseconds: UInt64

    /// Creates the limit for the files below `path`.
    package init(_ path: String, milliseconds: UInt64) {
        self.path = path
        self.milliseconds = milliseconds
    }

    private var failure: SystemFailure {
        let reason = "the file system is not responding; check the mount and its server"
        return SystemFailure("cannot use", path, code: ETIMEDOUT, reason: reason)
    }

    /// Throws while an abandoned call is running. Checking this before each new operation limits
    /// the number of threads, and keeps a late call from undoing a newer one.
    package func checkResponding() throws(SystemFailure) {
        if Self.overdue.withLock({ $0[ByteString(path), default: 0] }) > 0 { throw failure }
    }

    /// Runs `call`, and throws `ETIMEDOUT` if it does not return in time.
    package func run<Value: Sendable>(
        extraMilliseconds: UInt64 = 0,
        _ call: @escaping @Sendable () throws(SystemFailure) -> Value
    ) throws(SystemFailure) -> Value {
        let state = Shared<(result: Result<Value, SystemFailure>?, isAbandoned: Bool)>((nil, false))
        let (isDone, key) = (Semaphore(), ByteString(path))
        let thread = DedicatedThread {
            let result = Result<Value, SystemFailure>(catching: call)
            state.withLock { state in
                state.result = result
                if state.isAbandoned { Self.overdue.withLock { $0[key, default: 0] -= 1 } }
            }
            isDone.signal()
        }
        thread.start()
        let deadline = MonotonicTime.now.adding(milliseconds: milliseconds + extraMilliseconds)
        while isDone.wait(until: deadline), state.withLock({ $0.result == nil }) {}
        let result = state.withLock { state -> Result<Value, SystemFailure>? in
            state.isAbandoned = state.result == nil
            if state.isAbandoned { Self.overdue.withLock { $0[key, default: 0] += 1 } }
            return state.result
        }
        guard let result else {
            thread.detach()
            throw failure
        }
        // Afterwards, the thread no longer keeps any file open.
        thread.join()
        return try result.get()
    }
}

extension FileTimeLimit? {
    /// Runs `call` within the limit, or on the calling thread if there is none.
    func run<Value: Sendable>(
        extraMilliseconds: UInt64 = 0,
        _ call: @escaping @Sendable () throws(SystemFailure) -> Value
    ) throws(SystemFailure) -> Value {
        guard let limit = self else { return try call() }
        return try limit.run(extraMilliseconds: extraMilliseconds, call)
    }
}
