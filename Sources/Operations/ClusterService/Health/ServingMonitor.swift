package import ClusterReports
package import HTTPService
import Homeserver
package import Logging
import MultiRaft
package import NodeStorage
import Observability
import Partitions
package import Platform
import Primitives
import Projections

/// A monitor that makes a degraded node unready while a peer can take over its clients.
///
/// The monitor uses no result of a client request, so clients cannot influence it. It waits for
/// neither the scheduler nor the disk.
///
/// If all nodes have the same problem, they stay ready, because removing them all would also
/// prevent the reads that still work. Only a peer in the same region counts, because each region
/// can have its own load balancer.
///
/// The probe repeats the step that precedes each authenticated request, so it also finds faults
/// that have no check of their own. It writes nothing, and does not test the network to the load
/// balancer.
///
/// - SeeAlso: `Specs/Operate/Monitor.md#check-health-and-readiness`.
package struct ServingMonitor: Sendable {
    /// The age of a replica at which the probe asks the leader, as the check of a session does.
    private static let confirmMilliseconds: UInt64 = 1_000
    /// The age of a replica at which the probe fails.
    private static let staleMilliseconds: UInt64 = 2_000

    private let view: ClusterView
    private let health: Health
    private let disk: DiskReserve
    private let server: HTTPServer
    private let failedProbes: @Sendable () -> [Degradation]
    /// The nodes from which the scheduler keeps leaderships away.
    private let avoided = Shared<Set<NodeID>>([])
    private let logger: Logger
    private let logged = Shared<Degradation?>(nil)
    private var node: RocksNode { view.node }

    /// - Parameter failedProbes: Returns the problems of the resources that only this node lacks.
    package init(
        _ view: ClusterView,
        _ health: Health,
        _ disk: DiskReserve,
        _ server: HTTPServer,
        _ logger: Logger,
        failedProbes: @escaping @Sendable () -> [Degradation]
    ) {
        self.failedProbes = failedProbes
        self.view = view
        self.health = health
        self.disk = disk
        self.server = server
        self.logger = logger
    }

    /// Checks the node for the first time, and returns the job that repeats the check.
    package func start() -> [Job] {
        health.follow(serving: { [view] in view.ownServing })
        check()
        return [Job("serving", every: .milliseconds(500)) { _ in check() }]
    }

    private func check() {
        let faulty = node.faults.map(\.partition)
        var problems: [Degradation] = failedProbes() + (faulty.isEmpty ? [] : [.faultyReplica])
        if disk.level != .enough { problems.append(.outOfSpace) }
        let state = ServingReport(
            isAvailable: health.isAvailable,
            isCurrent: probe(ignoring: node.unreachablePartitions.union(faulty)),
            problems: problems
        )
        let (own, observed) = (node.number, node.impairments.mapValues(Self.problem))
        let report = view.reports.serving.withLock {
            $0.update(state, of: own, observed: observed, now: .now)
        }
        view.links.broadcast(report)
        placeLeaders(beside: Set(observed.keys))
        let cause = view.ownServing.cause
        // A load balancer that forwards TCP can move a client only when the client reconnects.
        server.setKeepAlivePaused(cause != nil)
        guard cause != logged.withLock({ $0 }) else { return }
        logged.withLock { $0 = cause }
        if let cause {
            logger.log(.warning, "node degraded; not ready", [.reason: LogValue(cause.name)])
        } else {
            logger.log(.notice, "node no longer degraded")
        }
    }

    /// Keeps leaderships away from the nodes whose probes fail, unless that would leave no node to
    /// which a slow node could hand over.
    private func placeLeaders(beside slow: Set<NodeID>) {
        let failing = view.serving.nodesWithFailedProbes
        let nodes = failing.union(slow).count <= view.links.reachable.count ? failing : []
        if avoided.withLock({ exchange(&$0, with: nodes) }) != nodes { node.avoidAsLeaders(nodes) }
    }

    /// Returns whether this node has applied the recent writes of all partitions that store accounts.
    private func probe(ignoring ignored: Set<PartitionID>) -> Bool {
        let late = node.map.shared.filter {
            !ignored.contains($0) && node.lagMilliseconds($0) >= Self.confirmMilliseconds
        }
        // A successful barrier lowers the age that the next probe finds.
        node.readBarrier(late) { _ in }
        return late.allSatisfy { node.lagMilliseconds($0) < Self.staleMilliseconds }
    }

    private static func problem(for impairment: Impairment) -> Degradation {
        switch impairment {
        case .disk: .slowDisk
        case .process: .stalledProcess
        case .network: .slowNetwork
        }
    }
}
