package import ClusterReports
import Glibc
import Logging
import Observability
import Platform
import Primitives
import Synchronization

/// A monitor that runs the probes of a node's resources, and compares the results with its peers.
///
/// A resource that most nodes lack only raises an alert. A resource that this node lacks while most
/// nodes have it makes the node degraded, which moves its clients, leaderships and jobs.
package final class ProbeMonitor: Sendable {
    /// The nodes probe at the same multiples of this interval, so that they notice a common outage
    /// together. A node without peers can only raise an alert, and probes less often.
    private static let intervalMilliseconds: UInt64 = 5_000
    private static let timeoutMilliseconds: UInt64 = 4_000
    /// The time from the start of a failed check in which the peers report a common outage.
    private static let reportMilliseconds: UInt64 = 5_500

    private struct State {
        let probe: ResourceProbe
        /// The start of the check that is running.
        var startedAt: MonotonicTime?
        var failure: (reason: String, since: MonotonicTime)?
        /// Whether the resource works on most nodes. It is false until the peers have reported.
        var isExceptional = false
        var failsOnAPeer = false
    }

    private let states = Mutex<[State]>([])
    private let lastRound = Mutex<UInt64?>(nil)
    private let aloneMilliseconds: UInt64
    private let logger: Logger

    /// - Parameter aloneSeconds: The interval on a node without peers.
    init(aloneSeconds: Int, _ logger: Logger) {
        aloneMilliseconds = UInt64(aloneSeconds) * 1_000
        self.logger = logger
    }

    package func add(_ probes: [ResourceProbe]) {
        states.withLock { $0 += probes.map { State(probe: $0) } }
    }

    /// The problems that this node has and most other nodes do not. It does not block.
    package var degradations: [Degradation] {
        states.withLock { $0.filter(\.isExceptional).compactMap(\.probe.degradation) }
    }

    /// One clause for each resource that this node cannot use, with the reason.
    package var failures: [String] { failures { _ in true } }

    /// The clause for the alert about this node, or nil if there is nothing to report.
    var evidence: String? {
        let clauses = failures { $0.isExceptional || !$0.probe.hasOwnAlert }
        return clauses.isEmpty ? nil : clauses.joined(separator: "; ")
    }

    var failedNames: [String] {
        states.withLock { $0.filter { $0.failure != nil }.map(\.probe.name) }
    }

    private func failures(where isIncluded: (State) -> Bool) -> [String] {
        states.withLock { $0 }.filter(isIncluded).compactMap { state in
            state.failure.map { "it cannot use \(state.probe.name) (\($0.reason))" }
        }
    }

    /// Starts the checks that are due, and evaluates their results. Call it once per second.
    ///
    /// - Parameter peers: For each running peer, whether it cannot use the resource with a name.
    func step(peers: [(String) -> Bool]) {
        let interval = peers.isEmpty ? aloneMilliseconds : Self.intervalMilliseconds
        let (round, now) = (WallTime.now.milliseconds / interval, MonotonicTime.now)
        let previous = lastRound.withLock { exchange(&$0, with: round) }
        let isDue = previous.map { $0 != round } ?? !peers.isEmpty
        states.withLock { states in
            for index in states.indices {
                let failing = peers.count { $0(states[index].probe.name) }
                // An outage can begin between the checks of two nodes.
                let isNews =
                    !exchange(&states[index].failsOnAPeer, with: failing > 0) && failing > 0
                if let start = states[index].startedAt {
                    if now.milliseconds(since: start) >= Self.timeoutMilliseconds {
                        record("no response", in: &states[index])
                    }
                } else if isDue || isNews {
                    states[index].startedAt = now
                    start(states[index].probe, at: index)
                }
                let age = states[index].failure.map { now.milliseconds(since: $0.since) }
                states[index].isExceptional =
                    age ?? 0 >= Self.reportMilliseconds && 2 * (failing + 1) <= peers.count + 1
            }
        }
    }

    private func start(_ probe: ResourceProbe, at index: Int) {
        let thread = DedicatedThread(name: "probe") { [self] in
            var reason: String?
            do { try WorkOrigin.current.withValue(.periodic, operation: probe.check) } catch {
                reason = Self.reason(for: error)
            }
            states.withLock { states in
                let elapsed = MonotonicTime.now.milliseconds(since: states[index].startedAt ?? .now)
                defer { states[index].startedAt = nil }
                // A late success is no recovery, because a request would have waited as long.
                guard reason != nil || elapsed < Self.timeoutMilliseconds else { return }
                record(reason, in: &states[index])
            }
        }
        thread.start()
        thread.detach()
    }

    /// Other errors can quote a remote server or its address, which an alert must not contain.
    private static func reason(for error: any Error) -> String {
        switch error {
        case let failure as ResourceProbe.Failure: failure.reason
        case let failure as SystemFailure: String(cString: strerror(failure.code))
        default: "requests fail"
        }
    }

    private func record(_ reason: String?, in state: inout State) {
        let name = LogValue(state.probe.name)
        if let reason, state.failure == nil {
            logger.log(.error, "resource probe failed", [.name: name, .reason: LogValue(reason)])
        } else if reason == nil, state.failure != nil {
            logger.log(.notice, "resource probe recovered", [.name: name])
        }
        state.failure = reason.map { ($0, state.failure?.since ?? state.startedAt ?? .now) }
    }
}
