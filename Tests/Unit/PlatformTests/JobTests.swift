import Dispatch
import Platform
import Primitives
import Synchronization
import Testing

private struct Failure: Error { var number = 0 }

/// The surroundings of a job under test: a manual clock, a leader flag and counters.
private final class Fixture: Sendable {
    let time = Mutex(MonotonicTime(nanoseconds: 1))
    let isLeader = Mutex(false)
    let runs = Mutex(0)
    let logged = Mutex(0)
    let events = Mutex<[String]>([])

    func leads() -> Bool { isLeader.withLock { $0 } }
    func count(_ run: JobRun) { runs.withLock { $0 += 1 } }
    func record(_ event: String) { events.withLock { $0.append(event) } }
    func advance(seconds: UInt64) {
        time.withLock { $0 = $0.adding(milliseconds: seconds * 1_000) }
    }
    var runCount: Int { runs.withLock { $0 } }
    var logCount: Int { logged.withLock { $0 } }
    var recorded: [String] { events.withLock { $0 } }

    func schedule(_ job: Job) -> ScheduledJob {
        ScheduledJob(
            job,
            clock: { [self] in time.withLock { $0 } },
            logFailure: { [self] _ in logged.withLock { $0 += 1 } }
        )
    }
}

@Suite("Jobs")
struct JobTests {
    private let fixture = Fixture()

    @Test("A run without an error is a success and is followed by the interval")
    func success() throws {
        let job = fixture.schedule(Job("test", every: .seconds(7), work: fixture.count))
        #expect(job.lastSuccess == .zero)
        #expect(job.step() == .seconds(7))
        #expect(try #require(job.lastSuccess) > .zero)
    }

    @Test("A run that throws, continues after an error or reports a failure is not a success")
    func failures() {
        let throwing = Job("test", every: .seconds(1)) { _ in throw Failure() }
        let continuing = Job("test", every: .seconds(1)) { [fixture] run in
            run.attempt { throw Failure() }
            run.attempt { fixture.count(run) }
        }
        let silent = Job("test", every: .seconds(1)) { $0.failWithoutLogging() }
        for job in [throwing, continuing, silent].map(fixture.schedule) {
            job.step()
            #expect(job.lastSuccess == .zero)
        }
        #expect(fixture.runCount == 1)
        #expect(fixture.logCount == 2)
    }

    @Test("A run can replace the pause that follows it")
    func pause() {
        let job = Job("test", every: .seconds(60)) { $0.runAgain(after: .seconds(3)) }
        #expect(fixture.schedule(job).step() == .seconds(3))
    }

    @Test("A lasting error is logged once per minute")
    func lastingError() {
        let job = fixture.schedule(Job("test", every: .seconds(1)) { _ in throw Failure() })
        for _ in 0..<121 {
            job.step()
            fixture.advance(seconds: 1)
        }
        #expect(fixture.logCount == 3)
    }

    @Test("At most five different errors are logged per minute")
    func changingError() {
        let failing = Job("test", every: .seconds(1)) { [fixture] run in
            fixture.count(run)
            throw Failure(number: fixture.runCount)
        }
        let job = fixture.schedule(failing)
        for _ in 0..<20 { job.step() }
        #expect(fixture.logCount == 5)
    }

    @Test("A leader's job runs only on the leader, and at once after a change of leader")
    func leader() {
        let job = fixture.schedule(
            Job("test", every: .seconds(60), on: .leader(fixture.leads), work: fixture.count)
        )
        #expect(job.step() == .seconds(1))
        #expect(fixture.runCount == 0 && job.lastSuccess == nil)
        fixture.isLeader.withLock { $0 = true }
        #expect(job.step() == .seconds(1))
        fixture.advance(seconds: 59)
        job.step()
        #expect(fixture.runCount == 1)
        fixture.advance(seconds: 1)
        job.step()
        #expect(fixture.runCount == 2)
        fixture.isLeader.withLock { $0 = false }
        job.step()
        #expect(job.lastSuccess == nil)
        fixture.isLeader.withLock { $0 = true }
        job.step()
        #expect(fixture.runCount == 3)
    }

    @Test("A job for all nodes and new leaders runs on a follower, and again when it is elected")
    func allAndNewLeader() {
        let job = fixture.schedule(
            Job(
                "test",
                every: .seconds(60),
                on: .allAndNewLeader(fixture.leads),
                work: fixture.count
            )
        )
        job.step()
        job.step()
        #expect(fixture.runCount == 1)
        fixture.isLeader.withLock { $0 = true }
        job.step()
        job.step()
        #expect(fixture.runCount == 2)
    }

    @Test(
        "A hung job delays neither another job nor shutdown",
        arguments: [Job.Executor.ownQueue, .thread(niceness: 1)]
    )
    func isolation(executor: Job.Executor) {
        let (entered, release, ran) = (
            DispatchSemaphore(value: 0), DispatchSemaphore(value: 0), DispatchSemaphore(value: 0)
        )
        defer { release.signal() }
        let hung = Job("hung", every: .seconds(60), stopTimeout: .zero) { _ in
            entered.signal()
            release.wait()
        }
        let busy = Job(
            "busy",
            every: .milliseconds(1),
            executor: executor,
            stopTimeout: nil,
            work: { _ in ran.signal() },
            finish: { [fixture] in fixture.record("finished") }
        )
        let runner = JobRunner { _, error in Issue.record(error) }
        runner.start([hung])
        entered.wait()
        runner.start([busy])
        ran.wait()
        ran.wait()
        #expect(
            runner.lastSuccesses.map { "\($0.job) \($0.time > .zero)" } == [
                "busy true", "hung false",
            ]
        )
        runner.stop([hung, busy])
        #expect(fixture.recorded == ["finished"])
        #expect(runner.lastSuccesses.isEmpty)
    }

    @Test("Frequent jobs converge on whole seconds, and no pause is lengthened")
    func alignment() {
        for phase in stride(from: 1 as UInt64, to: 1_000, by: 37) {
            var time = DispatchTime(uptimeNanoseconds: phase * 1_000_000)
            for _ in 0..<12 {
                let end = time + .milliseconds(3)
                time = JobTimer.deadline(after: 1_000, from: end)
                #expect(time >= end + .milliseconds(900) && time <= end + .seconds(1))
            }
            #expect(time.uptimeNanoseconds.isMultiple(of: 1_000_000_000))
        }
        let start = DispatchTime(uptimeNanoseconds: 7)
        #expect(JobTimer.deadline(after: 60_000, from: start) == start + .seconds(60))
    }

    @Test("Hung steps do not block a later step with the same deadline")
    func sharedDeadline() {
        let (release, ran) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        let (timer, deadline) = (JobTimer(), DispatchTime.now() + .milliseconds(20))
        for _ in 0..<3 { timer.schedule(at: deadline) { release.wait() } }
        timer.schedule(at: deadline) { ran.signal() }
        ran.wait()
        for _ in 0..<3 { release.signal() }
    }

    @Test("Services start in order and stop in reverse, each after its jobs")
    func serviceOrder() {
        let fixture = fixture
        func job(_ name: String) -> Job {
            Job(
                name,
                every: .seconds(60),
                stopTimeout: nil,
                work: { _ in },
                finish: { fixture.record("finish \(name)") }
            )
        }
        let runner = JobRunner { _, error in Issue.record(error) }
        runner.start([job("early")])
        var services = ServiceList(runner)
        for name in ["a", "b"] {
            services.add(
                start: {
                    fixture.record("start \(name)")
                    return [job(name)]
                },
                stop: { fixture.record("stop \(name)") }
            )
        }
        services.add(running: [job("early")])
        services.run { fixture.record("wait") }
        let expected = [
            "start a", "start b", "wait", "finish early", "finish b", "stop b", "finish a",
            "stop a",
        ]
        #expect(fixture.recorded == expected)
    }
}
