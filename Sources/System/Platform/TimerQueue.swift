package import Primitives
import Synchronization

/// A timer queue that runs callbacks on one thread, using a min-heap of deadlines.
///
/// Cancelled timers are removed when they expire, or in bulk when they make up most of the heap.
package final class TimerQueue: Sendable {
    private let state = Mutex(TimerHeap())
    private let wakeSignal = WakeSignal()

    package init() {
        let thread = DedicatedThread(name: "timers") { [self] in run() }
        thread.start()
        thread.detach()
    }

    /// Calls `body` once after the delay. It runs on the timer thread and must return quickly.
    ///
    /// - Parameter ifStopped: Called instead of `body` if the queue stops first or has stopped. A
    ///   caller that resumes a continuation in `body` needs it.
    /// - Returns: A closure that cancels the timer.
    @discardableResult
    package func schedule(
        afterMilliseconds: UInt64,
        _ body: @escaping @Sendable () -> Void,
        ifStopped: (@Sendable () -> Void)? = nil
    ) -> @Sendable () -> Void {
        let deadline = MonotonicTime.now.adding(milliseconds: min(afterMilliseconds, 1 << 40))
        return schedule(at: deadline, body, ifStopped: ifStopped)
    }

    /// Calls `body` once, never before `deadline`. The other parameters and the result are the same
    /// as for a delay.
    @discardableResult
    package func schedule(
        at deadline: MonotonicTime,
        _ body: @escaping @Sendable () -> Void,
        ifStopped: (@Sendable () -> Void)? = nil
    ) -> @Sendable () -> Void {
        let added = state.withLock { state -> (number: UInt64, isFirst: Bool)? in
            guard !state.isStopped else { return nil }
            let number = state.nextNumber
            state.nextNumber += 1
            state.bodies[number] = TimerHeap.Callbacks(body: body, ifStopped: ifStopped)
            let isFirst = state.heap.first.map { deadline < $0.deadline } ?? true
            state.heap.insert(TimerHeap.Entry(deadline: deadline, number: number))
            return (number, isFirst)
        }
        guard let (number, isFirst) = added else {
            ifStopped?()
            return {}
        }
        if isFirst { wakeSignal.fire() }
        return { [self] in cancel(number) }
    }

    /// Stops the thread and discards all pending timers, after calling their `ifStopped` callbacks.
    package func stop() {
        let pending = state.withLock { state in
            defer { state.bodies = [:] }
            state.isStopped = true
            state.heap = MinHeap()
            return state.bodies
        }
        wakeSignal.fire()
        for callbacks in pending.values { callbacks.ifStopped?() }
    }

    private func cancel(_ number: UInt64) {
        state.withLock { state in
            guard state.bodies.removeValue(forKey: number) != nil else { return }
            if state.heap.count > 1_024, state.heap.count > 4 * state.bodies.count {
                state.dropCancelled()
            }
        }
    }

    private func run() {
        while true {
            let now = MonotonicTime.now
            let step = state.withLock { $0.step(now: now) }
            switch step {
            case .stop: return
            case .fire(let due): for body in due { body() }
            case .wait(let deadline): wakeSignal.wait(until: deadline)
            }
        }
    }
}

/// A min-heap of deadlines, with the callbacks of the timers that are not cancelled.
struct TimerHeap: Sendable {
    struct Entry: Comparable, Sendable {
        var deadline: MonotonicTime
        var number: UInt64

        static func < (a: Entry, b: Entry) -> Bool {
            (a.deadline, a.number) < (b.deadline, b.number)
        }
    }

    struct Callbacks: Sendable {
        let body: @Sendable () -> Void
        let ifStopped: (@Sendable () -> Void)?
    }

    enum Step {
        case stop, fire([@Sendable () -> Void]), wait(until: MonotonicTime?)
    }

    var heap = MinHeap<Entry>()
    var bodies: [UInt64: Callbacks] = [:]
    var nextNumber: UInt64 = 0
    var isStopped = false

    mutating func step(now: MonotonicTime) -> Step {
        if isStopped { return .stop }
        var due: [@Sendable () -> Void] = []
        while let first = heap.first, first.deadline <= now {
            heap.popFirst()
            if let timer = bodies.removeValue(forKey: first.number) { due.append(timer.body) }
        }
        return due.isEmpty ? .wait(until: heap.first?.deadline) : .fire(due)
    }

    mutating func dropCancelled() {
        heap = MinHeap(heap.elements.filter { bodies[$0.number] != nil })
    }
}

/// An auto-reset event: a signal without a waiter is stored for the next wait.
///
/// The type is `@unchecked Sendable` because the condition's lock protects `isSignalled`.
private final class WakeSignal: @unchecked Sendable {
    private let condition = Condition()
    private var isSignalled = false

    func fire() {
        condition.lock()
        isSignalled = true
        condition.signal()
        condition.unlock()
    }

    /// Blocks until the signal fires or `deadline` passes. A nil deadline waits indefinitely.
    func wait(until deadline: MonotonicTime?) {
        condition.lock()
        while !isSignalled, condition.wait(until: deadline) {}
        isSignalled = false
        condition.unlock()
    }
}
