import ArgumentParser
import Glibc
import Simulator

/// The `warbler-sim` command, which runs whole clusters on virtual time and reports violated
/// invariants.
@main
struct WarblerSim: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "warbler-sim",
        abstract: "Simulates a whole Warbler cluster, with its users and its bad luck.",
        discussion: """
            Each seed draws a world of its own: machines, network, disks, clocks, people, faults. \
            In it the production code runs in one thread, and everything that was promised is held \
            against what happened. The same seed gives the same run.

            Exit status: 0 all promises were kept; 1 one was broken; 2 too little happened in the \
            time simulated; 64 wrong usage. When a promise is broken inside a node, the process \
            ends there: the last seed it named is the one.
            """
    )

    @Option(help: "The first seed.")
    var seed: UInt64 = 1

    @Option(help: "How many seeds to run, one after the other.")
    var seeds: UInt64 = 1

    @Option(help: "Simulated minutes of faults in each run, before everything is mended.")
    var minutes: Double = 1

    @Option(help: "Machines in the cluster; drawn by the seed unless given.")
    var nodes: Int?

    @Flag(
        inversion: .prefixedNo,
        help: "Whether nodes come and go; drawn by the seed unless given."
    )
    var members: Bool?

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp("Faults to leave out, by number.", valueName: "fault")
    )
    var without: [Int] = []

    @Flag(help: "Shows what happened in each run.")
    var trace = false

    @Flag(help: "Tells of a broken promise at once, and not which faults it takes.")
    var whole = false

    @Option(help: "A bug to plant first, in the build that has them.")
    var plant: String?

    func validate() throws {
        if let plant, !PlantedBugs.bugs.contains(plant) {
            let bugs = PlantedBugs.bugs.isEmpty ? "none" : PlantedBugs.bugs.joined(separator: ", ")
            throw ValidationError("this build has no bug \(plant); it has \(bugs)")
        }
        guard seeds > 0 else { throw ValidationError("--seeds must be 1 or more") }
        guard minutes >= 0.1, minutes <= 120 else {
            throw ValidationError("--minutes must be from 0.1 to 120")
        }
        if let nodes, ![1, 3, 5].contains(nodes) {
            throw ValidationError("--nodes must be 1, 3 or 5")
        }
    }

    func run() throws {
        if let plant { PlantedBugs.plant(plant) }
        var total = SimulationReport()
        let began = processorTime()
        for seed in seed..<seed + seeds {
            let options = options(seed)
            printLine("\(options)")
            let simulation = try Simulation(options)
            do {
                try simulation.run()
            } catch {
                if plant != nil {
                    // For a planted bug only the detection matters, so the run is not shrunk.
                    printLine("BROKEN: \(error)")
                    throw ExitCode(1)
                }
                if whole {
                    for line in simulation.trace.lines { printLine("    " + line) }
                    printLine("BROKEN: \(error)")
                    throw ExitCode(1)
                }
                let found = Shrinker(options).run()
                printLine("")
                for line in found.trace.suffix(trace ? .max : 40) { printLine("    " + line) }
                printLine("\nBROKEN: \(error)")
                printLine(
                    "\(found.faults) of \(simulation.faultCount) faults are needed. To see it again:"
                )
                printLine("    warbler-sim --seed \(seed) --minutes \(minutes)\(arguments(found))")
                throw ExitCode(1)
            }
            if trace { for line in simulation.trace.lines { printLine("    " + line) } }
            total = total + simulation.report
        }
        let spent = processorTime() - began
        printLine(summary(of: total, seconds: spent))
        guard total.hasEnoughLoad else {
            printLine(
                "Too little happened: 600 requests, 6 faults and a change of leader a minute count."
            )
            throw ExitCode(2)
        }
    }

    private func options(_ seed: UInt64) -> SimulationOptions {
        var options = SimulationOptions(seed: seed)
        options.seconds = UInt64(minutes * 60)
        options.without = Set(without)
        if let nodes { options.nodes = nodes }
        if let members { options.changeMembers(members) }
        return options
    }

    private func arguments(_ found: Shrinker.ShrinkResult) -> String {
        var text = nodes.map { " --nodes \($0)" } ?? ""
        if let members { text += members ? " --members" : " --no-members" }
        if let plant { text += " --plant \(plant)" }
        if !found.without.isEmpty {
            text += " --without " + found.without.sorted().map { "\($0)" }.joined(separator: " ")
        }
        return text
    }

    private func summary(of total: SimulationReport, seconds: Double) -> String {
        func perMinute(_ count: Int) -> String { tenths(Double(count) / total.minutes) }
        return """

            \(seeds) histories, \(tenths(total.minutes)) simulated minutes in \(tenths(seconds)) s \
            of a core: \(tenths(total.minutes * 60 / seconds)) for one, \
            \(tenths(Double(total.events) / seconds / 1_000)) thousand events a second
            per simulated minute: \(perMinute(total.requests)) requests, \
            \(perMinute(total.faults)) faults, \(perMinute(total.leaderChanges)) changes of leader, \
            \(perMinute(total.restarts)) starts, \(perMinute(total.iterations)) turns
            all agreed at most \(tenths(Double(total.settledAfter) / 1e9)) s after the last fault; \
            fingerprint \(String(total.fingerprint, radix: 16))
            """
    }

    private func tenths(_ value: Double) -> String { "\((value * 10).rounded() / 10)" }

    /// Returns the CPU time that this process has used, in seconds.
    private func processorTime() -> Double {
        var time = timespec()
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    /// Prints and flushes a line, so that the output names the seed even if an assertion in a node
    /// terminates the process.
    private func printLine(_ line: String) {
        print(line)
        fflush(nil)
    }
}
