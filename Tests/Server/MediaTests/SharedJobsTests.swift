import MatrixModel
import Media
import Synchronization
import TestLiterals
import Testing
import Platform

@Suite("Work that people share", .timeLimit(.minutes(5)))
struct SharedJobsTests {
    /// What was done, in order.
    private final class Diary: Sendable {
        private let entries = Mutex<[String]>([])
        func note(_ entry: String) { entries.withLock { $0.append(entry) } }
        var all: [String] { entries.withLock { $0 } }
    }

    /// Holds up the only thread until it is opened.
    private final class Gate: Sendable {
        private let isReached = Atomic(false)
        let opened = Semaphore()

        func pass() {
            isReached.store(true, ordering: .releasing)
            opened.wait()
        }

        /// Returns once a job stands before it. The thread of a test must not be blocked.
        func reached() async {
            while !isReached.load(ordering: .acquiring) { await Task.yield() }
        }
    }

    private func jobs(personMax: Int = 100) -> SharedJobs<String, String> {
        SharedJobs(threads: 1, waitingMax: 100, personMax: personMax)
    }

    @Test("One person's many wishes keep another one's waiting for a single one")
    func turns() async {
        let (jobs, diary, gate) = (jobs(), Diary(), Gate())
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
                        diary.note("anna")
                        return ""
                    }
                }
            }
            while jobs.waiting < 20 { await Task.yield() }
            group.addTask {
                await jobs.outcome(of: "other", for: "@ben:example.org") {
                    diary.note("ben")
                    return ""
                }
            }
            while jobs.waiting < 21 { await Task.yield() }
            gate.opened.signal()
        }
        #expect(diary.all.count == 21)
        #expect(diary.all.prefix(2).contains("ben"), "\(diary.all)")
    }

    @Test("What several people want is done once, in the first turn that comes")
    func once() async {
        let (jobs, diary, gate) = (jobs(), Diary(), Gate())
        defer { jobs.stop() }
        let said = await withTaskGroup(of: String?.self) { group in
            group.addTask {
                await jobs.outcome(of: "first", for: "@anna:example.org") {
                    gate.pass()
                    return "same"
                }
            }
            await gate.reached()
            for (count, person) in ["anna", "ben", "anna", "cleo"].enumerated() {
                group.addTask {
                    await jobs.outcome(of: "picture", for: "@\(person):example.org") {
                        diary.note(person)
                        return "same"
                    }
                }
                // Nobody stands in line twice for the same.
                while jobs.waiting < [1, 2, 2, 3][count] { await Task.yield() }
            }
            gate.opened.signal()
            return await group.reduce(into: [String?]()) { $0.append($1) }
        }
        #expect(said == [String?](repeating: "same", count: 5))
        #expect(diary.all.count == 1)
    }

    @Test(
        "Who has too much in line is refused, and nobody else is; nothing waits for what has stopped"
    )
    func refused() async {
        let (jobs, gate) = (jobs(personMax: 2), Gate())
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
            let said = await group.reduce(into: [String?]()) { $0.append($1) }
            #expect(said.compactMap { $0 } == ["done"] && said.count == 4)
        }
    }
}
