import AdminProtocol
import ArgumentParser
import Doctor
import Glibc
import MatrixModel
import Platform
import Primitives

/// The `warbler cluster can-stop` command.
struct ClusterCanStop: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "can-stop",
        abstract: "Check whether a node can be stopped without making the cluster unavailable.",
        discussion: """
            The command exits with status 0 if every partition would keep its quorum and all \
            uploaded media would remain available. Otherwise it exits with status 1. It does not \
            stop the node. Run it before each step of a rolling restart.

            With --wait, the command waits until that is the case, all other nodes are up and have \
            caught up, and no partition is out of service. A cluster of one or two nodes cannot \
            keep its quorum without any of its voters. In that case, --wait succeeds with a warning.

            --wait also takes the stop lease, so that the command fails for all other nodes until \
            this node has restarted or 15 minutes have passed. See \
            `warbler guide Upgrade#the-health-gate`.
            """
    )

    @Argument(help: "The name or numeric ID of the node. The default is the contacted node.")
    var name: String?
    @Flag(help: "Wait until the rest of the cluster is healthy and the node can be stopped.")
    var wait = false
    @Option(help: ArgumentHelp("The time limit of --wait. (default: 600)", valueName: "seconds"))
    var timeout: Int?
    @Flag(help: "With --wait, keep the stop lease after the restart, until --release or expiry.")
    var keepLease = false
    @Flag(help: "With --wait, take no stop lease, because the node will not be stopped.")
    var noLease = false
    @Flag(help: "Release the node's stop lease, and check nothing.")
    var release = false
    @OptionGroup var node: NodeOptions

    /// The refusals that can end without a change to the command line. `M_UNKNOWN` reports a
    /// lost race for the lease, or a leader change.
    private static let temporaryCodes =
        [ErrorCode.clusterQuorum, .clusterMedia, .nodeReplay, .adminBusy].map(\.rawValue) + [
            "M_UNKNOWN"
        ]

    func validate() throws {
        try require(wait || timeout == nil, "--timeout requires --wait.")
        try require(wait || !(keepLease || noLease), "--keep-lease and --no-lease require --wait.")
        try require(!(keepLease && noLease), "Specify only one of --keep-lease and --no-lease.")
        try require(!(wait && release), "Specify only one of --wait and --release.")
        try Polling.validate(timeout ?? Polling.timeoutSeconds, "--timeout")
    }

    func run() throws {
        if release { return node.show(try node.call(\.clusterReleaseLease, .init(name: name))) }
        guard wait else { return node.show(try node.call(\.clusterCanStop, .init(name: name))) }
        let limit = timeout ?? Polling.timeoutSeconds
        var polling = Polling()
        while true {
            let obstacle: String
            switch try attempt() {
            case .response(let response): return node.show(response)
            case .unreachable(let reason): obstacle = "The node is unreachable: \(reason)."
            case .refused(let failure):
                guard Self.temporaryCodes.contains(failure.code),
                    polling.seconds < Double(limit)
                else { throw Outcome.refusal(failure, json: node.json) }
                obstacle = failure.message
            }
            guard polling.seconds < Double(limit) else {
                throw Outcome.fail(obstacle, Outcome.refused)
            }
            polling.pause(reporting: "Waiting. \(obstacle)")
        }
    }

    /// Asks for the lease only after the check has passed, because each request for it is audited.
    private func attempt() throws -> NodeOptions.Attempt<CanStopResponse> {
        let checked = try node.attempt(\.clusterCanStop, .init(name: name, requireHealthy: true))
        guard case .response = checked, !noLease else { return checked }
        let leased = try node.attempt(\.clusterStopLease, .init(name: name, keep: keepLease))
        // During an upgrade, the node can still run a release without leases.
        if case .refused(let failure) = leased, failure.errorCode == .adminCommand {
            return checked
        }
        return leased
    }
}

/// The `warbler cluster check` command.
struct ClusterCheck: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Check that the local node is healthy after an upgrade or a restart.",
        discussion: """
            The command waits until the node is ready, has caught up and leads a partition. \
            Leaders normally return to a node two minutes after its start. The command then \
            observes the node, which must not restart, have a partition out of service, or fail \
            more than 1% of the client requests. The node sends requests to its own client \
            listener, so the check also works without users.

            The exit status is 0 if the node is healthy, and otherwise 1. The command always uses \
            the admin socket, even after `warbler login`. See \
            `warbler guide Upgrade#the-health-gate`.
            """
    )

    @Option(help: ArgumentHelp("The time for the node to become healthy.", valueName: "seconds"))
    var timeout = Polling.timeoutSeconds
    @Option(help: ArgumentHelp("The time for which it must stay healthy.", valueName: "seconds"))
    var observe = 60
    @OptionGroup var node: NodeOptions

    func validate() throws {
        try Polling.validate(timeout, "--timeout")
        try Polling.validate(observe, "--observe")
    }

    func run() throws {
        // The cause of any other exit status has been printed already.
        do { try check() } catch is ExitCode { throw ExitCode.failure }
    }

    private func check() throws {
        var local = node
        local.socket = try node.socketPath()
        var gate = HealthGate(timeoutSeconds: timeout, observeSeconds: observe)
        var polling = Polling()
        var latest: NodeCheckResponse?
        while true {
            let observation: HealthGate.Observation
            switch try local.attempt(\.clusterCheck, NoArguments()) {
            case .response(let sample): (observation, latest) = (.sample(sample), sample)
            case .refused(let failure):
                observation = .refused("the node is not ready (\(failure.code))")
            case .unreachable(let reason): observation = .unreachable(reason)
            }
            switch gate.record(observation, at: polling.seconds) {
            case .waiting(let reason): polling.pause(reporting: "Waiting: \(reason).")
            case .observing:
                let exemption = latest?.leadershipExemption.map {
                    " It does not have to lead a partition, because \($0)."
                }
                polling.pause(
                    reporting: "Observing the node for \(observe) seconds.\(exemption ?? "")"
                )
            case .passed:
                let version = JSONValue.string(latest?.version ?? "")
                return node.show(["healthy": true, "version": version] as JSONValue)
            case .failed(let reason):
                if node.json {
                    node.show(["healthy": false, "reason": .string(reason)] as JSONValue)
                }
                throw Outcome.fail(
                    "The node is not healthy: \(reason). Check its server log. If you have just "
                        + "upgraded it, roll back by starting the previous release, and do not "
                        + "upgrade another node. See `warbler guide Upgrade#roll-back`.",
                    ExitCode.failure
                )
            }
        }
    }
}

/// The clock and the progress output of a command that polls a node.
private struct Polling {
    static let timeoutSeconds = 600
    private static let secondsMax = 86_400
    private static let intervalMicroseconds: UInt32 = 250_000

    private let start = MonotonicTime.now
    private var reported = ""

    static func validate(_ seconds: Int, _ option: String) throws {
        try require((1...secondsMax).contains(seconds), "\(option) must be 1 to \(secondsMax).")
    }

    var seconds: Double { Double(MonotonicTime.now.milliseconds(since: start)) / 1_000 }

    /// Prints the state to standard error if it has changed, and waits until the next poll.
    mutating func pause(reporting state: String) {
        if state != reported { Terminal.note(Report.oneLine(.string(state)) + "\n") }
        reported = state
        usleep(Self.intervalMicroseconds)
    }
}
