import Primitives
import Synchronization

/// Calls back after a time, from one thread for all: a heap of deadlines and a wait for the first.
/// Cancelled alarms leave the heap when their time comes, or all at once when they are many.
package final class Alarms: Sendable {
    private let state = Mutex(AlarmHeap())
    private let bell = Doorbell()

    package init() {
        let thread = OwnThread { [self] in run() }
        thread.start()
        thread.detach()
    }

    /// Calls `body` once after that time, on the alarms' thread: it must be quick. Returns what
    /// cancels it.
    @discardableResult
    package func schedule(
        afterMilliseconds: UInt64,
        _ body: @escaping @Sendable () -> Void
    ) -> @Sendable () -> Void {
        let deadline = MonotonicTime.now.adding(milliseconds: min(afterMilliseconds, 1 << 40))
        let (number, isFirst) = state.withLock { state in
            let number = state.nextNumber
            state.nextNumber += 1
            state.bodies[number] = body
            let isFirst = state.heap.first.map { deadline < $0.deadline } ?? true
            state.push(AlarmHeap.Alarm(deadline: deadline, number: number))
            return (number, isFirst)
        }
        if isFirst { bell.ring() }
        return { [self] in cancel(number) }
    }

    /// Ends the thread. Alarms that have not rung never will.
    package func stop() {
        state.withLock { state in
            state.isStopped = true
            state.bodies = [:]
            state.heap = []
        }
        bell.ring()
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
            case .ring(let due): for body in due { body() }
            case .wait(let deadline): bell.wait(until: deadline)
            }
        }
    }
}

/// Deadlines, the earliest first.
struct AlarmHeap: Sendable {
    struct Alarm: Sendable {
        var deadline: MonotonicTime
        var number: UInt64
    }

    enum Step {
        case stop, ring([@Sendable () -> Void]), wait(until: MonotonicTime?)
    }

    var heap: [Alarm] = []
    var bodies: [UInt64: @Sendable () -> Void] = [:]
    var nextNumber: UInt64 = 0
    var isStopped = false

    mutating func step(now: MonotonicTime) -> Step {
        if isStopped { return .stop }
        var due: [@Sendable () -> Void] = []
        while let first = heap.first, first.deadline <= now {
            pop()
            if let body = bodies.removeValue(forKey: first.number) { due.append(body) }
        }
        return due.isEmpty ? .wait(until: heap.first?.deadline) : .ring(due)
    }

    mutating func dropCancelled() {
        heap.removeAll { bodies[$0.number] == nil }
        // A sorted array is a heap.
        heap.sort { $0.deadline < $1.deadline }
    }

    mutating func push(_ alarm: Alarm) {
        heap.append(alarm)
        var child = heap.count - 1
        while child > 0 {
            let parent = (child - 1) / 2
            guard heap[child].deadline < heap[parent].deadline else { return }
            heap.swapAt(child, parent)
            child = parent
        }
    }

    mutating func pop() {
        heap.swapAt(0, heap.count - 1)
        heap.removeLast()
        var parent = 0
        while true {
            var least = parent
            for child in [2 * parent + 1, 2 * parent + 2]
            where child < heap.count && heap[child].deadline < heap[least].deadline {
                least = child
            }
            guard least != parent else { return }
            heap.swapAt(parent, least)
            parent = least
        }
    }
}

/// A ring that comes while nobody waits is kept for who comes next.
///
/// `@unchecked Sendable`: `hasRung` is touched under the condition's lock only.
private final class Doorbell: @unchecked Sendable {
    private let condition = Condition()
    private var hasRung = false

    func ring() {
        condition.lock()
        hasRung = true
        condition.signal()
        condition.unlock()
    }

    /// Returns when it rings, or at that time; nil for only when it rings.
    func wait(until deadline: MonotonicTime?) {
        condition.lock()
        while !hasRung, condition.wait(until: deadline) {}
        hasRung = false
        condition.unlock()
    }
}
