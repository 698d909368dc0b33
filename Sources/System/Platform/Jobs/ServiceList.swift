/// The services of a process in dependency order. They start in that order and stop in reverse.
package struct ServiceList {
    private let runner: JobRunner
    /// Each entry starts a service, and returns the closure that stops it.
    private var entries: [() -> () -> Void] = []

    /// Creates an empty list whose jobs run on `runner`.
    package init(_ runner: JobRunner) { self.runner = runner }

    /// Appends a service.
    ///
    /// - Parameter start: Starts the service and returns its jobs, which the list then starts.
    /// - Parameter stop: Stops the service after its jobs have stopped.
    package mutating func add(
        start: @escaping () -> [Job] = { [] },
        stop: @escaping () -> Void = {}
    ) {
        entries.append { [runner] in
            let jobs = start()
            runner.start(jobs)
            return {
                runner.stop(jobs)
                stop()
            }
        }
    }

    /// Appends a service that consists only of jobs.
    package mutating func add(jobs: [Job]) { add(start: { jobs }) }

    /// Appends jobs that had to start earlier. Their position determines only when they stop.
    package mutating func add(running jobs: [Job]) { add(stop: { [runner] in runner.stop(jobs) }) }

    /// Starts the services, calls `wait`, and stops the services when it returns.
    package func run(until wait: () -> Void) {
        let stops = entries.map { $0() }
        wait()
        for stop in stops.reversed() { stop() }
    }
}
