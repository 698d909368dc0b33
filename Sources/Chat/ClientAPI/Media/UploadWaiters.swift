import MatrixModel
import Platform
import Primitives
import Synchronization

/// A registry of downloads that wait for a reserved media ID to be uploaded.
final class UploadWaiters: Sendable {
    /// One waiting download. Notifications since the last wait are coalesced into one.
    final class Waiter: Sendable {
        private struct State {
            var isSignalled = false
            /// Whether the timeout expired before the wait began.
            var hasTimedOut = false
            var waiting: CheckedContinuation<Bool, Never>?
        }

        private let state = Mutex(State())

        func signal() { end(with: true) }

        /// Resumes the waiting task, or stores the result for the next wait.
        private func end(with isSignal: Bool) {
            let waiting = state.withLock { state in
                if state.waiting == nil {
                    if isSignal { state.isSignalled = true } else { state.hasTimedOut = true }
                }
                defer { state.waiting = nil }
                return state.waiting
            }
            waiting?.resume(returning: isSignal)
        }

        /// Waits for a signal. Returns false on timeout.
        fileprivate func wait(_ timers: TimerQueue, milliseconds: UInt64) async -> Bool {
            state.withLock { $0.hasTimedOut = false }
            let cancel = timers.schedule(afterMilliseconds: milliseconds) { [self] in
                end(with: false)
            } ifStopped: { [self] in
                end(with: false)
            }
            defer { cancel() }
            let trace = RequestTrace.beginSpan(.wait)
            defer { trace?.endSpan() }
            return await withCheckedContinuation { continuation in
                let known: Bool? = state.withLock { state in
                    defer { state.isSignalled = false }
                    if state.isSignalled { return true }
                    if state.hasTimedOut { return false }
                    state.waiting = continuation
                    return nil
                }
                if let known { continuation.resume(returning: known) }
            }
        }
    }

    /// The maximum number of waiting downloads per user, because each occupies one of the server's
    /// request slots. Further downloads fail immediately as not yet uploaded.
    private static let waitingMax = 20

    private let timers: TimerQueue
    private let waiting = Mutex<[UserID: Int]>([:])
    private let waiters = Mutex<[ByteString: [Waiter]]>([:])

    init(_ timers: TimerQueue) { self.timers = timers }

    /// Wakes the downloads that wait for a media ID.
    func notify(_ id: String) {
        for waiter in waiters.withLock({ $0[ByteString(id)] }) ?? [] { waiter.signal() }
    }

    /// Wakes all waiting downloads.
    func notifyAll() {
        for waiter in waiters.withLock({ Array($0.values.joined()) }) { waiter.signal() }
    }

    /// Calls `check` until it returns a value or the timeout expires.
    func first<Found: Sendable>(
        about id: String,
        for user: UserID,
        withinMilliseconds timeout: UInt64,
        _ check: () async throws -> Found?
    ) async throws -> Found? {
        if let found = try await check() { return found }
        let id = ByteString(id)
        let mayWait = waiting.withLock { waiting in
            guard waiting[user, default: 0] < Self.waitingMax else { return false }
            waiting[user, default: 0] += 1
            return true
        }
        guard mayWait else { return nil }
        defer {
            waiting.withLock { waiting in
                waiting[user, default: 1] -= 1
                if waiting[user] == 0 { waiting[user] = nil }
            }
        }
        // Register before checking, so that no notification in between is missed.
        let waiter = Waiter()
        waiters.withLock { $0[id, default: []].append(waiter) }
        defer {
            waiters.withLock { waiters in
                waiters[id]?.removeAll { $0 === waiter }
                if waiters[id]?.isEmpty == true { waiters[id] = nil }
            }
        }
        let end = MonotonicTime.now.adding(milliseconds: timeout)
        while true {
            if let found = try await check() { return found }
            let now = MonotonicTime.now
            guard now < end, await waiter.wait(timers, milliseconds: end.milliseconds(since: now))
            else { return nil }
        }
    }
}
