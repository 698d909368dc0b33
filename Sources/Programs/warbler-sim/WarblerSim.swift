import ArgumentParser
import Glibc
import Simulator

/// The `warbler-sim` command, which runs whole clusters on virtual time and reports violated
/// invariants.
@main
struct WarblerSim: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "warbler-sim",
        abstract: "Simulate a Warbler cluster under faults and check its invariants.",
        discussion: """
            Each seed determines the nodes, network, disks, clocks, clients and faults of a run. \
            The simulator runs production code in one thread with a virtual clock. The same seed \
            always produces the same run.

            Exit status: 0 if all invariants hold; 1 if an invariant is violated; 2 if the runs \
            had too little activity; 64 for invalid arguments. If a precondition inside a node \
            terminates the process, rerun the last printed seed to reproduce the failure.
            """
    )

    @Option(help: "The first seed.")
    var seed: UInt64 = 1

    @Option(help: "The number of consecutive seeds to run.")
    var seeds: UInt64 = 1

    @Option(
        help: "The duration of the fault phase of each run, in simulated minutes."
    )
    var minutes: Double = 1

    @Option(help: "The initial number of nodes: 1, 3 or 5. By default, the seed determines it.")
    var nodes: Int?

    @Flag(
        inversion: .prefixedNo,
        help: "Enable or disable membership changes. By default, the seed determines this."
    )
    var members: Bool?

    @Flag(help: "Simulate clusters with regions and a placement policy.")
    var regions = false

    @Option(
        help: """
            With --regions, the number of nodes in each region: 3+3, 3+1, 1+1+1 or 2+2+1, or \
            3+1+1 or 3+3+1 for the mixed goal. By \
            default, the seed determines it.
            """
    )
    var layout: String?

    @Flag(help: "Lose a region, recover it while the others keep serving, and rebuild it.")
    var regionRecovery = false

    @Flag(help: "Upgrade and downgrade nodes at random. Only test builds have a second release.")
    var upgrades = false

    @Flag(help: "Rotate the server keys at random times.")
    var keyRotation = false

    @Flag(help: "Upload and purge files, and check the cursors of a media store.")
    var mediaStore = false

    @Flag(help: "Simulate regions that store their own accounts, with a long cut.")
    var regionalAccounts = false

    @Flag(help: "Change groups and rooms, and check that the memberships follow the groups.")
    var groups = false

    @Flag(help: "Simulate busy rooms, and compare each sync response with the stored rows.")
    var conversations = false

    @Flag(help: "Make nodes slow, and check that a healthy majority makes progress.")
    var slowNodes = false

    @Flag(help: "Change rows on single replicas, and check that they are repaired.")
    var changedRows = false

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp("The numbers of the faults to omit.", valueName: "fault")
    )
    var without: [Int] = []

    @Flag(help: "Print the events of each run.")
    var trace = false

    @Flag(help: "Report a violation without minimising the list of faults.")
    var whole = false

    @Option(help: "The planted bug to activate. Only test builds contain planted bugs.")
    var plant: String?

    @Flag(
        help: """
            Simulate users and attacks instead of a cluster, and measure anomaly detection. The \
            exit status is 1 if the result misses the target.
            """
    )
    var detection = false

    @Option(help: "With --detection, the number of users.")
    var users = 2_000

    @Option(help: "With --detection, the number of simulated days.")
    var days = 30

    func validate() throws {
        if let plant, !BugInjection.bugs.contains(plant) {
            let bugs =
                BugInjection.bugs.isEmpty ? "none" : BugInjection.bugs.joined(separator: ", ")
            throw ValidationError("Unknown planted bug \(plant). Available in this build: \(bugs).")
        }
        guard seeds > 0 else { throw ValidationError("--seeds must be 1 or more") }
        guard (200...100_000).contains(users), (10...365).contains(days) else {
            throw ValidationError("--users must be from 200 to 100000, and --days from 10 to 365")
        }
        guard minutes >= 0.1, minutes <= 120 else {
            throw ValidationError("--minutes must be from 0.1 to 120")
        }
        if let nodes, ![1, 3, 5].contains(nodes) {
            throw ValidationError("--nodes must be 1, 3 or 5")
        }
        let excluded = [
            upgrades, slowNodes, changedRows, groups, conversations, mediaStore, nodes != nil,
            members != nil,
        ]
        guard
            !regionRecovery || (!excluded.contains(true) && [nil, "3+3", "3+3+1"].contains(layout))
        else {
            throw ValidationError(
                "--region-recovery can be combined only with --regional-accounts, --key-rotation "
                    + "and the layouts 3+3 and 3+3+1"
            )
        }
        if let layout, !(regions || regionRecovery) || RegionLayout(rawValue: layout) == nil {
            throw ValidationError(
                "--layout requires --regions, and must be 3+3, 3+1, 1+1+1, 2+2+1, 3+1+1 or 3+3+1"
            )
        }
        guard !regions || (nodes == nil && members == nil) else {
            throw ValidationError("--regions cannot be combined with --nodes or --members")
        }
        guard !conversations || !(groups || regions || upgrades || slowNodes || changedRows) else {
            throw ValidationError(
                "--conversations cannot be combined with --groups, --regions, --upgrades, "
                    + "--slow-nodes or --changed-rows"
            )
        }
        guard !groups || !(regions || upgrades || slowNodes || changedRows) else {
            throw ValidationError(
                "--groups cannot be combined with --regions, --upgrades, --slow-nodes or --changed-rows"
            )
        }
        guard
            !regionalAccounts
                || !(groups || upgrades || slowNodes || changedRows || conversations || nodes != nil
                    || members != nil)
        else {
            throw ValidationError("--regional-accounts has the same restrictions as --regions")
        }
        guard !mediaStore || !(groups || changedRows) else {
            throw ValidationError(
                "--media-store cannot be combined with --groups or --changed-rows"
            )
        }
        guard !changedRows || !(regions || upgrades || slowNodes) else {
            throw ValidationError(
                "--changed-rows cannot be combined with --regions, --upgrades or --slow-nodes"
            )
        }
        guard !slowNodes || (!regions && !upgrades && members == nil && nodes != 1) else {
            throw ValidationError(
                "--slow-nodes cannot be combined with --regions, --upgrades, --members or --nodes 1"
            )
        }
        guard !upgrades || (SimulationOptions.supportsUpgrades && !regions) else {
            throw ValidationError(
                "--upgrades requires a test build, and cannot be combined with --regions"
            )
        }
    }

    func run() throws {
        if detection { return try measureDetection() }
        if let plant { BugInjection.plant(plant) }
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
                    printLine("INVARIANT VIOLATED: \(error)")
                    throw ExitCode(1)
                }
                if whole {
                    for line in simulation.trace.lines { printLine("    " + line) }
                    printLine("INVARIANT VIOLATED: \(error)")
                    throw ExitCode(1)
                }
                let found = Shrinker(options).run()
                printLine("")
                for line in found.trace.suffix(trace ? .max : 40) { printLine("    " + line) }
                printLine("\nINVARIANT VIOLATED: \(error)")
                printLine(
                    "\(found.faults) of \(simulation.faultCount) faults are required. To reproduce:"
                )
                printLine("    warbler-sim --seed \(seed) --minutes \(minutes)\(arguments(found))")
                throw ExitCode(1)
            }
            if trace { for line in simulation.trace.lines { printLine("    " + line) } }
            total = total + simulation.report
        }
        let spent = processorTime() - began
        printLine(summary(of: total, seconds: spent))
        if regionRecovery {
            printLine(
                "with recoveries: \(total.lostRegions) regions, \(total.lostWrites) lost writes, "
                    + "\(total.tokenResets) reset tokens, "
                    + "\(total.repairedMemberships) repaired memberships"
            )
            guard total.lostWrites < Int(seeds) else { return }
            printLine("Too little activity: a run must average at least 1 lost write.")
            throw ExitCode(2)
        }
        if regionalAccounts {
            printLine("with regional accounts: \(total.regionalAccounts) accounts in regions")
            printLine("\(total.auditedLogins) audited logins, \(total.queuedLocks) queued locks")
            printLine("\(total.queuedToDevice) to-device messages between regions")
            guard min(total.regionalAccounts, total.queuedToDevice) < 2 * Int(seeds) else { return }
            printLine("Too little activity: a run must average at least 2 of each.")
            throw ExitCode(2)
        }
        if mediaStore {
            printLine("with a media store: \(total.offloadedFiles) offloaded files")
            guard total.offloadedFiles < Int(seeds) else { return }
            printLine("Too little activity: a run must average at least 1 offloaded file.")
            throw ExitCode(2)
        }
        if conversations { return try requireSyncActivity(in: total) }
        if groups {
            printLine("with groups: \(total.groupRemovals) removals from rooms")
            guard total.groupRemovals < Int(seeds) else { return }
            printLine("Too little activity: a run must average at least 1 removal.")
            throw ExitCode(2)
        }
        if changedRows {
            guard total.divergences == 0 else { return }
            printLine("Too little activity: no replica diverged.")
            throw ExitCode(2)
        }
        if slowNodes {
            printLine("with slow nodes: \(total.slowNodeChecks) progress checks")
            guard total.slowNodeChecks < Int(seeds) else { return }
            printLine("Too little activity: a run must average at least 1 progress check.")
            throw ExitCode(2)
        }
        guard total.hasEnoughLoad else {
            printLine(
                "Too little activity: a simulated minute must average at least 600 requests, "
                    + "6 faults and 1 leader change, and 100 entries at least 1 Raft snapshot."
            )
            throw ExitCode(2)
        }
        guard !regions || total.hasEnoughRegionalLoad else {
            printLine(
                "Too little activity: a simulated minute must average at least 100 local reads "
                    + "and 5 writes to regional rooms."
            )
            throw ExitCode(2)
        }
        if upgrades,
            let event = UpgradeEvent.allCases.first(where: { total.upgradeEvents[$0] == nil })
        {
            printLine("Too little activity: the runs contain no \(event.rawValue). Run more seeds.")
            throw ExitCode(2)
        }
    }

    private func requireSyncActivity(in total: SimulationReport) throws {
        let counts = SyncActivity.allCases.map { (total.syncActivity[$0] ?? 0, $0.rawValue) }
        printLine("with conversations: " + counts.map { "\($0) \($1)" }.joined(separator: ", "))
        for (count, name) in counts where count < 10 * Int(seeds) {
            printLine("Too little activity: a run must average at least 10 \(name).")
            throw ExitCode(2)
        }
    }

    private func measureDetection() throws {
        var report = DetectionReport()
        for seed in seed..<seed + seeds {
            printLine("seed \(seed): \(users) synthetic users, \(days) days")
            report.simulate(seed: seed, users: users, days: days)
        }
        for line in report.lines { printLine(line) }
        guard report.meetsTarget else {
            printLine(
                "Target missed: at least 90 % of the attacks must be detected, with at most 1 "
                    + "false alert per 1,000 user-days."
            )
            throw ExitCode(1)
        }
    }

    private func options(_ seed: UInt64) -> SimulationOptions {
        var options = SimulationOptions(seed: seed)
        options.seconds = UInt64(minutes * 60)
        options.without = Set(without)
        if let nodes { options.nodes = nodes }
        if let members { options.changeMembers(members) }
        if regions { options.useRegions(layout.flatMap { RegionLayout(rawValue: $0) }) }
        if regionRecovery {
            options.useRegionRecovery(layout.flatMap { RegionLayout(rawValue: $0) })
        }
        if slowNodes { options.useSlowNodes() }
        if changedRows { options.useChangedRows() }
        if conversations { options.useConversations() }
        options.rotatesKeys = keyRotation
        if regionalAccounts { options.useRegionalAccounts() }
        options.usesMediaStore = mediaStore
        options.managesGroups = groups
        if upgrades { options.useUpgrades() }
        return options
    }

    private func arguments(_ found: Shrinker.ShrinkResult) -> String {
        var text = nodes.map { " --nodes \($0)" } ?? ""
        if let members { text += members ? " --members" : " --no-members" }
        if regions { text += " --regions" }
        if regionRecovery { text += " --region-recovery" }
        if upgrades { text += " --upgrades" }
        if slowNodes { text += " --slow-nodes" }
        if changedRows { text += " --changed-rows" }
        if groups { text += " --groups" }
        if conversations { text += " --conversations" }
        if regionalAccounts { text += " --regional-accounts" }
        if mediaStore { text += " --media-store" }
        if keyRotation { text += " --key-rotation" }
        if let layout { text += " --layout \(layout)" }
        if let plant { text += " --plant \(plant)" }
        if !found.without.isEmpty {
            text += " --without " + found.without.sorted().map { "\($0)" }.joined(separator: " ")
        }
        return text
    }

    private func summary(of total: SimulationReport, seconds: Double) -> String {
        func perMinute(_ count: Int) -> String { tenths(Double(count) / total.minutes) }
        let regional =
            "\nwith regions: \(total.localReads) local reads, \(total.regionalWrites) writes to "
            + "regional rooms, \(total.lostRegions) regions lost"
        let upgraded =
            "\nwith upgrades: "
            + UpgradeEvent.allCases.map { "\(total.upgradeEvents[$0] ?? 0) \($0.rawValue)" }
            .joined(separator: ", ")
        return """

            \(seeds) runs, \(tenths(total.minutes)) simulated minutes in \(tenths(seconds)) s \
            of CPU time: \(tenths(total.minutes * 60 / seconds)) times real time, \
            \(tenths(Double(total.events) / seconds / 1_000)) thousand events per second
            per simulated minute: \(perMinute(total.requests)) requests, \
            \(perMinute(total.faults)) faults, \(perMinute(total.leaderChanges)) leader changes, \
            \(perMinute(total.restarts)) node starts, \(perMinute(total.iterations)) iterations
            \(total.snapshots) Raft snapshots in \(total.dataEntries) entries, \
            \(total.divergences) diverged replicas, \
            \(total.installations) installations, \(total.expiredEvents) expired events, \
            \(total.delayedEvents) delayed events
            converged at most \(tenths(Double(total.settledAfter) / 1e9)) s after the last fault; \
            fingerprint \(String(total.fingerprint, radix: 16))\(regions ? regional : "")\
            \(upgrades ? upgraded : "")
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
