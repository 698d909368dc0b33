package import AdminProtocol

/// The verdict of `warbler cluster check`: a pure function of a series of samples of one node.
///
/// The node must be ready, have caught up, answer its own probe requests and lead a partition,
/// unless it is not expected to lead. The probes have no access token. Without client traffic, the
/// check therefore cannot detect a defect that affects only signed-in users.
///
/// Status 503 does not count as an error on the routes for sync, login, registration and token
/// refresh, because one client can cause it there on a healthy node.
///
/// - SeeAlso: `Specs/Operate/Upgrade.md#the-health-gate`.
package struct HealthGate: Sendable {
    /// The result of asking the node for a sample.
    package enum Observation: Sendable {
        case sample(NodeCheckResponse)
        /// The process runs but refuses the command, for example because it is starting.
        case refused(String)
        /// No process responds on the admin socket.
        case unreachable(String)
    }

    /// The state of the check, with a phrase for the operator.
    package enum Verdict: Sendable, Equatable {
        case waiting(String)
        case observing
        case passed
        case failed(String)
    }

    /// The response counters at the start of a period.
    private struct Baseline {
        let seconds: Double
        let responses, serverErrors: Int64

        init(_ sample: NodeCheckResponse, at seconds: Double) {
            self.seconds = seconds
            (responses, serverErrors) = (sample.responses, sample.serverErrors)
        }

        /// Describes the errors since the baseline if their share exceeds `percent`.
        func errors(until sample: NodeCheckResponse, above percent: Int64) -> String? {
            let (all, failed) = (sample.responses - responses, sample.serverErrors - serverErrors)
            guard failed >= HealthGate.errorsMin, failed * 100 > all * percent else { return nil }
            return "\(failed) of \(all) client requests failed with status 500 or 503"
        }
    }

    /// Errors are ignored for this long after the node starts to serve, while clients reconnect.
    private static let graceSeconds = 2.0
    /// Fewer errors than this never fail the check.
    private static let errorsMin: Int64 = 5
    /// The observation is extended, up to a limit, until it covers this many responses.
    private static let responsesMin: Int64 = 20
    private static let extensionSecondsMax = 30.0
    /// The highest share of errors that passes the observation.
    private static let errorPercentMax: Int64 = 1
    /// A share of errors that fails the check early, once it has lasted for `severeSeconds`.
    private static let severeErrorPercent: Int64 = 20
    private static let severeSeconds = 5.0

    private let timeoutSeconds, observeSeconds: Double
    /// The start time of the process that was first seen ready.
    private var process: Int64?
    /// The time since which the node has been ready and caught up without interruption.
    private var servingSince: Double?
    private var afterGrace, observation: Baseline?

    /// Creates a gate.
    ///
    /// - Parameter timeoutSeconds: The time after which the node must be healthy and stay healthy.
    /// - Parameter observeSeconds: The time for which it must be healthy without interruption.
    package init(timeoutSeconds: Int, observeSeconds: Int) {
        self.timeoutSeconds = Double(timeoutSeconds)
        self.observeSeconds = Double(observeSeconds)
    }

    /// Adds an observation that was made `seconds` after the start of the check.
    package mutating func record(_ observed: Observation, at seconds: Double) -> Verdict {
        switch observed {
        case .unreachable(let reason) where process != nil:
            return .failed("the node stopped responding: \(reason)")
        case .unreachable(let reason), .refused(let reason):
            return interrupt(reason, at: seconds)
        case .sample(let sample):
            if let process, process != sample.startedAt { return .failed("the node restarted") }
            if let fault = sample.unavailablePartitions.first {
                return .failed("partition \(fault.partition) is out of service (\(fault.code))")
            }
            if sample.reasons.isEmpty { process = sample.startedAt }
            if let problem = Self.problem(of: sample) { return interrupt(problem, at: seconds) }
            return judgeServing(sample, at: seconds)
        }
    }

    private static func problem(of sample: NodeCheckResponse) -> String? {
        if !sample.reasons.isEmpty {
            "the node is not ready (\(sample.reasons.joined(separator: ", ")))"
        } else if sample.partitionsWithoutQuorum > 0 {
            "\(sample.partitionsWithoutQuorum) partitions have no quorum"
        } else if sample.laggingReplicas > 0 {
            "\(sample.laggingReplicas) replicas have not caught up"
        } else {
            sample.probeError
        }
    }

    private mutating func judgeServing(_ sample: NodeCheckResponse, at seconds: Double) -> Verdict {
        let since = servingSince ?? seconds
        servingSince = since
        guard seconds - since >= Self.graceSeconds else {
            return .waiting("the node has just become ready")
        }
        // Leaderships can take minutes to arrive, and a broken node must not serve for that long.
        let serving = afterGrace ?? Baseline(sample, at: seconds)
        afterGrace = serving
        if seconds - serving.seconds >= Self.severeSeconds,
            let errors = serving.errors(until: sample, above: Self.severeErrorPercent)
        {
            return .failed(errors)
        }
        guard sample.partitionsLed > 0 || sample.leadershipExemption != nil else {
            observation = nil
            return wait("the node leads no partition yet", at: seconds)
        }
        let start = observation ?? Baseline(sample, at: seconds)
        observation = start
        guard seconds - start.seconds >= observeSeconds else { return .observing }
        guard sample.responses - start.responses >= Self.responsesMin else {
            let isLate = seconds - start.seconds > observeSeconds + Self.extensionSecondsMax
            return isLate ? .failed("the node has served too few requests") : .observing
        }
        return start.errors(until: sample, above: Self.errorPercentMax).map { .failed($0) }
            ?? .passed
    }

    private mutating func interrupt(_ reason: String, at seconds: Double) -> Verdict {
        (servingSince, afterGrace, observation) = (nil, nil, nil)
        return wait(reason, at: seconds)
    }

    private func wait(_ reason: String, at seconds: Double) -> Verdict {
        seconds < timeoutSeconds
            ? .waiting(reason) : .failed("after \(Int(seconds)) seconds, \(reason)")
    }
}
