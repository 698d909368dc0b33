import AdminProtocol
import ClusterService
import GatewayCore
import HTTPService
import MultiRaft
import Observability
import Partitions
import Primitives

extension CommandContext {
    private static var probeTimeoutSeconds: Int64 { 5 }

    /// Returns the result of `cluster.check`. `HealthGate` derives a verdict from a series of them.
    func checkNode() throws -> NodeCheckResponse {
        let (reporter, cluster) = (try server.nodeStatus, try view.clusterStatus())
        var sample = NodeCheckResponse(
            version: BuildInfo.version,
            startedAt: Int64(reporter.started.milliseconds)
        )
        let health = dispatcher.health.report
        sample.reasons = health.reasons
        sample.unavailablePartitions = health.unavailablePartitions ?? []
        let own = cluster.nodes.first { $0.id == cluster.own }
        sample.laggingReplicas = Int64(own?.laggingReplicas ?? 0)
        sample.partitionsWithoutQuorum = Int64(cluster.withoutQuorum.count)
        sample.partitionsLed = Int64(own?.leads ?? 0)
        sample.leadershipExemption = cluster.leadershipExemption(
            reporter.node.topology,
            at: try server.gateway.time
        )
        if health.ready { sample.probeError = probe(reporter) }
        let counts = RequestMeter.matrixResponses(in: reporter.metrics)
        sample.responses = Int64(clamping: counts.total)
        sample.serverErrors = Int64(clamping: counts.serverErrors)
        return sample
    }

    /// Sends requests that change nothing, so that a broken node is noticed without client traffic.
    /// Returns a failure that the HTTP metrics do not record as a server error.
    private func probe(_ reporter: NodeStatusReporter) -> String? {
        // The alias lookup reads the state store. IP rules may refuse it, and the alias may exist.
        let alias = "%23warbler-health-check:\(reporter.node.serverName)"
        let probes = [
            (path: "/_matrix/client/versions", expected: [200]),
            (path: "/_matrix/client/v3/directory/room/\(alias)", expected: [200, 403, 404]),
        ]
        for (path, expected) in probes {
            do {
                let status = try reporter.server.probe(
                    path,
                    timeoutSeconds: Self.probeTimeoutSeconds
                )
                guard (expected + RequestMeter.serverErrorStatuses + [429]).contains(status) else {
                    return "GET \(path) returned status \(status)"
                }
            } catch { return "GET \(path) failed: \(error)" }
        }
        return nil
    }
}
