import GatewayCore
import MatrixModel
import Platform
import Primitives
import Synchronization
import Testing

/// Tests of fair scheduling between the requests of different users.
@Suite("Per-user scheduling")
struct PerUserSchedulingTests {
    private final class JobLog: Sendable {
        let waiting = Mutex<[FairQueue.Job]>([])
        let done = Mutex<[String]>([])
    }

    @Test("Only one request per user runs at a time, so a busy user cannot starve another")
    func requests() {
        let log = JobLog()
        let turns = FairQueue(on: { job in log.waiting.withLock { $0.append(job) } })
        for user in Array(repeating: "greedy", count: 20) + ["other"] {
            Task(executorPreference: PerUserExecutor(for: UserID(trusted: user), turns)) {
                log.done.withLock { $0.append(user) }
            }
        }
        #expect(log.waiting.withLock { $0.count } == 2)
        while let job = log.waiting.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) { job() }
        let order = log.done.withLock { $0 }
        #expect(order.count == 21)
        #expect(order[1] == "other")
    }

    @Test("A job on the calling thread is charged, and never runs beside another job of its user")
    func jobOnCallingThread() {
        let log = JobLog()
        let queue = FairQueue(
            on: { job in log.waiting.withLock { $0.append(job) } },
            meter: .init(threadTime: { 0 }) { user, _ in log.done.withLock { $0.append(user.raw) } }
        )
        queue.submit(for: "busy") {}
        #expect(queue.runIfIdle(for: "busy") { 1 } == nil)
        #expect(queue.runIfIdle(for: "idle") { 1 } == 1)
        #expect(queue.runIfIdle(for: "idle") { 2 } == 2)
        #expect(log.done.withLock { $0 } == ["idle", "idle"])
    }

    @Test("Short jobs, such as the chunks of a file, add up to a charge")
    func shortJobs() {
        let log = JobLog()
        let queue = FairQueue(on: { $0() })
        let executor = PerUserExecutor(for: UserID(trusted: "user"), queue) { nanoseconds in
            #expect(nanoseconds >= PerUserExecutor.requestNanoseconds)
            log.done.withLock { $0.append("charge") }
        }
        for _ in 0..<10 {
            executor.submit {
                let end = threadNanoseconds() + PerUserExecutor.requestNanoseconds / 10
                while threadNanoseconds() < end {}
            }
        }
        #expect(log.done.withLock { $0.count } >= 1)
    }
}
