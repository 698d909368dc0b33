package import AdminProtocol
import ClusterReports
package import HTTPService
import MatrixModel
package import MultiRaft
import NodeStorage
package import Partitions
import Primitives
import Synchronization

/// The readiness of a node to receive traffic, with the reasons if it is not ready.
package final class Health: Sendable {
    /// The reasons why a node is not ready.
    package enum Reason: String, Sendable, CaseIterable {
        /// The node has no data and has not yet joined or created a cluster.
        case waitingForSeeds = "waiting_for_seeds"
        /// Other seeds belong to a different cluster that has at least as many running nodes.
        case seedConflict = "seed_conflict"
        /// The node has not yet taken over its vote or copied the uploaded files.
        case joining
        /// The node is applying the newest log entries.
        case replaying
        /// Most partitions have no leader that this node can reach.
        case noQuorum = "no_quorum"
        /// Storage has failed, and the node is about to exit.
        case faulty = "storage_failure"
        /// The node stores no new entries, because its disk is below the critical reserve.
        case outOfSpace = "out_of_space"
        /// A peer serves better than this node. The readiness report names the problem instead.
        case degraded
        /// The node is stopping. It hands over its leaderships, then rejects new requests.
        case draining
    }

    /// The problems of a running node.
    struct Serving: Sendable {
        var problems: [Degradation] = []
        /// The problem that makes the node unready, because a peer does not share it.
        var cause: Degradation?
    }

    private struct State: Sendable {
        var reasons: [Reason] = [.replaying]
        var hints: [Reason: String] = [:]
        var servesWithoutQuorum = false
        var replay: (@Sendable () -> ReplayProgress)?
        var faults: (@Sendable () -> [PartitionFault])?
        var serving: (@Sendable () -> Serving)?
        var splitBrain: (@Sendable () -> String?)?
    }
    private let state = Mutex(State())

    package init() {}

    package func add(_ reason: Reason) {
        state.withLock { if !$0.reasons.contains(reason) { $0.reasons.append(reason) } }
    }
    package func remove(_ reason: Reason) {
        state.withLock { $0.reasons.removeAll { $0 == reason } }
    }

    /// Adds a reason together with the explanation that the readiness report gives for it.
    func add(_ reason: Reason, hint: String) {
        state.withLock { $0.hints[reason] = hint }
        add(reason)
    }

    /// Sets whether the node can serve signed-in users without a quorum, as a node of a
    /// multi-region cluster can for a limited time. Such a node stays ready.
    package func setServesWithoutQuorum(_ serves: Bool) {
        state.withLock { $0.servesWithoutQuorum = serves }
    }

    /// Whether the node lacks a quorum, even if it is ready.
    package var lacksQuorum: Bool { state.withLock { $0.reasons.contains(.noQuorum) } }

    /// Sets the source of the replay progress.
    package func follow(_ replay: @escaping @Sendable () -> ReplayProgress) {
        state.withLock { $0.replay = replay }
    }

    /// Sets the source of the list of unavailable partitions.
    package func follow(faults: @escaping @Sendable () -> [PartitionFault]) {
        state.withLock { $0.faults = faults }
    }

    /// Sets the source of the split brain alarm, which does not affect readiness.
    func follow(splitBrain: @escaping @Sendable () -> String?) {
        state.withLock { $0.splitBrain = splitBrain }
    }

    /// Sets the source of the node's problems.
    func follow(serving: @escaping @Sendable () -> Serving) {
        state.withLock { $0.serving = serving }
    }

    private var serving: Serving { state.withLock { $0.serving }?() ?? Serving() }

    package var faults: [PartitionFault] { state.withLock { $0.faults }.map { $0() } ?? [] }

    package var reasons: [Reason] {
        let reasons = ownReasons
        return reasons.isEmpty && serving.cause != nil ? [.degraded] : reasons
    }

    /// Whether the node is ready unless a peer serves better.
    var isAvailable: Bool { ownReasons.isEmpty }

    /// Whether the node is ready, has a quorum and has no problem, not even a shared one.
    var isHealthy: Bool { isAvailable && !lacksQuorum && serving.problems.isEmpty }

    private var ownReasons: [Reason] {
        let (reasons, serves) = state.withLock { ($0.reasons, $0.servesWithoutQuorum) }
        if serves, !reasons.contains(.replaying) { return reasons.filter { $0 != .noQuorum } }
        if reasons.contains(.waitingForSeeds) { return [.waitingForSeeds] }
        // Without a quorum, the remaining entries cannot be applied because other nodes have not
        // confirmed them.
        return reasons.contains(.noQuorum) ? reasons.filter { $0 != .replaying } : reasons
    }
    package var isReady: Bool { reasons.isEmpty }
    /// The replay progress, or zeros if it is not known yet.
    package var replay: ReplayProgress {
        state.withLock { $0.replay }.map { $0() } ?? ReplayProgress()
    }

    /// The readiness report, for example
    /// `{"ready":false,"reasons":["replaying"],"replay":{"entries":90,"entries_remaining":12}}`.
    package var report: StatusResponse {
        let (reasons, serving) = (ownReasons, self.serving)
        var names = reasons.map(\.rawValue)
        if names.isEmpty, let cause = serving.cause { names = [cause.name] }
        var report = StatusResponse(ready: names.isEmpty, reasons: names)
        if !serving.problems.isEmpty { report.problems = serving.problems.map(\.name) }
        if reasons.contains(.replaying) {
            let replay = self.replay
            report.replay = .init(
                entries: Int64(replay.entries),
                entriesRemaining: Int64(replay.remaining)
            )
        }
        var hints = state.withLock { state in reasons.compactMap { state.hints[$0] } }
        if lacksQuorum { hints.append(Self.noQuorumHint) }
        // An unavailable partition has its own description below.
        if let problem = serving.cause ?? serving.problems.last(where: { $0 != .faultyReplica }) {
            hints.append(problem.remedy)
        }
        if let alarm = state.withLock({ $0.splitBrain })?() {
            report.splitBrain = true
            hints.insert(alarm, at: 0)
        }
        if !hints.isEmpty { report.hint = hints.joined(separator: " ") }
        let faults = self.faults
        if !faults.isEmpty { report.unavailablePartitions = faults.map(Self.describe) }
        return report
    }

    private static let noQuorumHint =
        "This node has no quorum: it cannot reach a majority of the voters. The likely cause "
        + "is a network partition, and the other nodes may still be running. Run "
        + "`warbler cluster status` to see which nodes are unreachable."

    /// The error for a command that needs a quorum when there is none.
    package static let withoutQuorum = AdminFailure(.clusterQuorum, noQuorumHint)

    private static func describe(_ fault: PartitionFault) -> StatusResponse.Fault {
        let failure = StartFailure(fault)
        return .init(
            partition: fault.partition.description,
            code: failure.code.rawValue,
            reason: failure.message
        )
    }

    package var httpResponse: HTTPResponse {
        let report = self.report
        var response = HTTPResponse(
            status: report.ready ? 200 : 503,
            json: Array(JSONValue(encoding: report).json().utf8)
        )
        if !report.ready { response.headers.append(HTTPHeader("Retry-After", "2")) }
        return response
    }
}
