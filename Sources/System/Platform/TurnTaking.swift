package import Primitives
import Synchronization

/// Has people take turns on threads that they share: of each person one job is there at a time, and the next one stands
/// behind those of everybody else.
package final class TurnTaking: Sendable {
    package typealias Job = @Sendable () -> Void

    /// What people's jobs took.
    package struct Meter: Sendable {
        /// Nanoseconds that the calling thread has worked.
        var worked: @Sendable () -> UInt64
        var spent: @Sendable (_ person: ByteString, _ nanoseconds: UInt64) -> Void

        package init(
            worked: @escaping @Sendable () -> UInt64,
            spent: @escaping @Sendable (_ person: ByteString, _ nanoseconds: UInt64) -> Void
        ) {
            self.worked = worked
            self.spent = spent
        }
    }

    private let execute: @Sendable (@escaping Job) -> Void
    private let executeAll: @Sendable ([Job]) -> Void
    private let meter: Meter?
    /// Jobs that wait; a person is there as long as one runs, or is about to.
    private let waiting = Mutex<[ByteString: [Job]]>([:])

    package init(
        on execute: @escaping @Sendable (@escaping Job) -> Void,
        all executeAll: (@Sendable ([Job]) -> Void)? = nil,
        meter: Meter? = nil
    ) {
        self.execute = execute
        self.executeAll = executeAll ?? { for job in $0 { execute(job) } }
        self.meter = meter
    }

    package func submit(for person: ByteString, _ job: @escaping Job) {
        let isFirst = waiting.withLock { Self.enter(job, for: person, &$0) }
        if isFirst { begin(job, for: person) }
    }

    /// The same for who is on one of those threads already: done here, unless the person's turn is under way.
    package func run(for person: ByteString, _ job: @escaping Job) {
        let isFirst = waiting.withLock { Self.enter(job, for: person, &$0) }
        if isFirst { turn(job, for: person)() }
    }

    /// Jobs of many people, handed over together.
    package func submit(all jobs: [(person: ByteString, job: Job)]) {
        let first = waiting.withLock { waiting in
            jobs.filter { Self.enter($0.job, for: $0.person, &waiting) }
        }
        if !first.isEmpty { executeAll(first.map { turn($0.job, for: $0.person) }) }
    }

    /// False where the person's turn is under way: the job comes after it.
    private static func enter(
        _ job: @escaping Job,
        for person: ByteString,
        _ waiting: inout [ByteString: [Job]]
    ) -> Bool {
        guard waiting[person] == nil else {
            waiting[person]!.append(job)
            return false
        }
        waiting[person] = []
        return true
    }

    private func begin(_ job: @escaping Job, for person: ByteString) {
        execute(turn(job, for: person))
    }

    private func turn(_ job: @escaping Job, for person: ByteString) -> Job {
        { [self] in
            let start = meter?.worked() ?? 0
            job()
            if let meter { meter.spent(person, meter.worked() - start) }
            let next = waiting.withLock { waiting -> Job? in
                guard let jobs = waiting[person], !jobs.isEmpty else {
                    waiting[person] = nil
                    return nil
                }
                return waiting[person]!.removeFirst()
            }
            if let next { begin(next, for: person) }
        }
    }
}
