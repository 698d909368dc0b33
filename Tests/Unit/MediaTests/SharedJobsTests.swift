import MatrixModel
import Media
import Synchronization
import TestLiterals
import Testing
import Platform

/// Tests of the fair scheduling and deduplication of jobs in `SharedJobs`.
@Suite("Jobs shared between users", .timeLimit(.minutes(5)))
struct SharedJobsTests {
    /// A log of the jobs that ran, in order.
    private final class JobLog: Sendable {
        private let entries = Mutex<[String]>([])
        func append(_ entry: String) { entries.withLock { $0.append(entry) } }
        var all: [String] { entries.withLock { $0 } }
    }

    /// A gate that blocks the only worker thread until it is opened.
    private final class Gate: Sendable {
        private let isReached = Atomic(false)
        let opened = Semaphore()

        func pass() {
            isReached.store(true, ordering: .releasing)
            opened.wait()
        }

        /// Waits until a job has reached the gate. It polls because the test's thread must not
        /// block.
        func reached() async {
            while !isReached.load(ordering: .acquiring) { await Task.yield() }
        }
    }

    private func jobs(userMax: Int = 100) -> SharedJobs<String, String> {
        SharedJobs(threads: 1, waitingMax: 100, perUserMax: userMax)
    }

    @Test("One user's many jobs delay another user's job by at most one job")
    func fairness() async {
        let (jobs, log, gate) = (jobs(), JobLog(), Gate())
        defer { jobs.stop() }
        await withTaskGroup { group in
            group.addTask {
                await jobs.outcome(of: "first", for: "@anna:example.org") {
                    gate.pass()
                    return "first"
                }
            }
            await gate.reached()
            for number in 1...20 {
                group.addTask {
                    await jobs.outcome(of: "\(number)", for: "@anna:example.org") {
                        log.append("anna")
                        return ""
                    }
                }
            }
            while jobs.waiting < 20 { await Task.yield() }
            group.addTask {
                await jobs.outcome(of: "other", for: "@ben:example.org") {
                    log.append("ben")
                    return ""
                }
            }
            while jobs.waiting < 21 { await Task.yield() }
            gate.opened.signal()
        }
        #expect(log.all.count == 21)
        #expect(log.all.prefix(2).contains("ben"), "\(log.all)")
    }

    @Test("A job that several users request runs once, in the first available turn")
    func once() async {
        let (jobs, log, gate) = (jobs(), JobLog(), Gate())
        defer { jobs.stop() }
        let results = await withTaskGroup(of: String?.self) { group in
            group.addTask {
                await jobs.outcome(of: "first", for: "@anna:example.org") {
                    gate.pass()
                    return "same"
                }
            }
            await gate.reached()
            for (count, user) in ["anna", "ben", "anna", "cleo"].enumerated() {
                group.addTask {
                    await jobs.outcome(of: "picture", for: "@\(user):example.org") {
                        log.append(user)
                        return "same"
                    }
                }
                // A user is not queued twice for the same job.
                while jobs.waiting < [1, 2, 2, 3][count] { await Task.yield() }
            }
            gate.opened.signal()
            return await group.reduce(into: [String?]()) { $0.append($1) }
        }
        #expect(results == [String?](repeating: "same", count: 5))
        #expect(log.all.count == 1)
    }

    @Test(
        "Only a user with too many queued jobs is rejected, and stopping releases all waiters"
    )
    func refused() async {
        let (jobs, gate) = (jobs(userMax: 2), Gate())
        await withTaskGroup { group in
            group.addTask {
                await jobs.outcome(of: "first", for: "@anna:example.org") {
                    gate.pass()
                    return "done"
                }
            }
            await gate.reached()
            for number in 1...2 {
                group.addTask {
                    await jobs.outcome(of: "\(number)", for: "@anna:example.org") { "" }
                }
            }
            while jobs.waiting < 2 { await Task.yield() }
            #expect(await jobs.outcome(of: "3", for: "@anna:example.org") { "" } == nil)
            group.addTask { await jobs.outcome(of: "3", for: "@ben:example.org") { "" } }
            while jobs.waiting < 3 { await Task.yield() }
            jobs.stop()
            #expect(await jobs.outcome(of: "4", for: "@ben:example.org") { "" } == nil)
            gate.opened.signal()
            let results = await group.reduce(into: [String?]()) { $0.append($1) }
            #expect(results.compactMap { $0 } == ["done"] && results.count == 4)
        }
    }
}
