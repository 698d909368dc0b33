import Glibc
import Primitives
import Synchronization
import Testing
import Platform

/// Tests the capacity, fairness and shutdown of worker pools, and the order of timers.
@Suite("Threads")
struct ThreadTests {
    @Test("A full worker pool rejects jobs, and a stopped pool finishes the jobs that it accepted")
    func pool() async {
        let pool = WorkerPool(threads: 1, waitingMax: 2)
        let gate = Semaphore()
        let entered = Semaphore()
        let ran = Atomic<Int>(0)
        pool.submit {
            entered.signal()
            gate.wait()
            ran.add(1, ordering: .relaxed)
        }
        entered.wait()
        #expect(pool.submit { ran.add(1, ordering: .relaxed) })
        let done = Semaphore()
        #expect(
            pool.submit {
                ran.add(1, ordering: .relaxed)
                done.signal()
            }
        )
        #expect(!pool.submit {})
        pool.stop()
        #expect(!pool.submit {})
        gate.signal()
        done.wait()
        #expect(ran.load(ordering: .relaxed) == 3)
    }

    @Test("The lower lanes of a pool yield to normal jobs, but do not starve")
    func lanes() {
        let pool = WorkerPool(threads: 1)
        let (gate, done) = (Semaphore(), Semaphore())
        let order = Mutex<[WorkerPool.Lane]>([])
        pool.submit { gate.wait() }
        for lane in WorkerPool.Lane.allCases.reversed() {
            for _ in 0..<32 {
                pool.submit(in: lane) {
                    order.withLock { $0.append(lane) }
                    done.signal()
                }
            }
        }
        gate.signal()
        for _ in 0..<96 { done.wait() }
        pool.stop()
        let first = order.withLock { $0.prefix(32) }
        #expect(WorkerPool.Lane.allCases.map { lane in first.count { $0 == lane } } == [26, 4, 2])
    }

    @Test("The coarse CPU time of a thread accounts for a long job")
    func coarseTime() {
        let (start, end) = (coarseThreadNanoseconds(), threadNanoseconds() + 10_000_000)
        while threadNanoseconds() < end {}
        #expect(coarseThreadNanoseconds() - start >= 10_000_000)
    }

    @Test("A pool's niceness applies only to its own threads")
    func niceness() {
        let process = __priority_which_t(PRIO_PROCESS.rawValue)
        let own = getpriority(process, 0)
        let pool = WorkerPool(threads: 1, niceness: 19)
        let done = Semaphore()
        let theirs = Atomic<Int>(0)
        pool.submit {
            theirs.store(Int(getpriority(process, 0)), ordering: .relaxed)
            done.signal()
        }
        done.wait()
        pool.stop()
        #expect(theirs.load(ordering: .relaxed) == 19)
        #expect(getpriority(process, 0) == own)
    }

    @Test("Timers fire in deadline order, and cancelled timers do not fire")
    func timers() async {
        let timers = TimerQueue()
        let order = Mutex<[Int]>([])
        let done = Semaphore()
        let cancel = timers.schedule(afterMilliseconds: 150) { order.withLock { $0.append(-1) } }
        for number in [3, 1, 2] {
            timers.schedule(afterMilliseconds: UInt64(100 * number)) {
                order.withLock { $0.append(number) }
                if number == 3 { done.signal() }
            }
        }
        cancel()
        done.wait()
        #expect(order.withLock { $0 } == [1, 2, 3])
        timers.stop()
    }

    @Test("A timer does not fire before a deadline that lies between two milliseconds")
    func exactDeadline() {
        let timers = TimerQueue()
        let done = Semaphore()
        for _ in 0..<20 {
            let deadline = MonotonicTime.now.adding(nanoseconds: 1_950_000)
            timers.schedule(at: deadline) {
                #expect(MonotonicTime.now >= deadline)
                done.signal()
            }
            done.wait()
        }
        timers.stop()
    }

    @Test("A timer queue that stops notifies the timers that will never fire, once each")
    func stoppedTimers() {
        let timers = TimerQueue()
        let stopped = Mutex(0)
        func schedule() -> @Sendable () -> Void {
            timers.schedule(afterMilliseconds: 3_600_000) {
                Issue.record("the timer fired")
            } ifStopped: {
                stopped.withLock { $0 += 1 }
            }
        }
        _ = schedule()
        schedule()()
        timers.stop()
        #expect(stopped.withLock { $0 } == 1)
        _ = schedule()
        timers.stop()
        #expect(stopped.withLock { $0 } == 2)
    }

    @Test("Jobs submitted together run on all threads")
    func together() {
        let pool = WorkerPool(threads: 2)
        let (begun, gate, done) = (Semaphore(), Semaphore(), Semaphore())
        // There are more jobs than one thread takes at a time. On a single thread, the first and
        // last jobs would deadlock.
        let jobs = (0..<40).map { number -> WorkerPool.Job in
            switch number {
            case 0:
                {
                    begun.signal(); gate.wait(); done.signal()
                }
            case 39:
                {
                    begun.wait(); gate.signal(); done.signal()
                }
            default: {}
            }
        }
        pool.submit(all: jobs)
        for _ in 0..<2 { done.wait() }
        pool.stop()
    }

    @Test("A job submitted after a large batch waits for only part of it, and every job runs")
    func fairness() {
        let pool = WorkerPool(threads: 1)
        let (entered, gate, done) = (Semaphore(), Semaphore(), Semaphore())
        let order = Mutex<[Int]>([])
        pool.submit {
            entered.signal()
            gate.wait()
        }
        entered.wait()
        pool.submit(
            all: (0..<100).map { number in
                {
                    order.withLock { $0.append(number) }
                    if number == 99 { done.signal() }
                }
            }
        )
        pool.submit { order.withLock { $0.append(-1) } }
        gate.signal()
        done.wait()
        let executionOrder = order.withLock { $0 }
        #expect(executionOrder.filter { $0 >= 0 } == Array(0..<100))
        #expect(try! #require(executionOrder.firstIndex(of: -1)) < 32)
        pool.stop()
    }
}
