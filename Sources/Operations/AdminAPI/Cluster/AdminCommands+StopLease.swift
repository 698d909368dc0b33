import AdminProtocol
import ClusterService
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The commands that take and release the stop lease.
extension AdminCommands {
    func takeStopLease(_ request: StopLeaseRequest) throws(AdminFailure) -> CanStopResponse {
        let level = try latestFeatureLevel()
        // The lease is read before the check, so the swap fails if the check used another lease.
        let previous = try view.stopLease()
        var response = try view.canStop(CanStopRequest(name: request.name, requireHealthy: true))
        guard level >= SetStopLease.introduced else { return response }
        let lease = try view.makeStopLease(request)
        _ = try submit(.setStopLease(SetStopLease(lease, replacing: previous)), to: .control)
        response.leaseExpiresAt = Int64(clamping: lease.expiresAt.milliseconds)
        return response
    }

    func releaseStopLease(
        _ request: ReleaseLeaseRequest
    ) throws(AdminFailure) -> ReleaseLeaseResponse {
        let holder = try view.findOrOwn(request.name, try view.clusterStatus())
        guard try latestFeatureLevel() >= SetStopLease.introduced,
            let lease = try view.stopLease(), lease.node == holder.id
        else { return ReleaseLeaseResponse(released: false) }
        _ = try submit(.setStopLease(SetStopLease(nil, replacing: lease)), to: .control)
        return ReleaseLeaseResponse(released: true)
    }

    /// Returns the feature level after a read barrier on the control partition.
    private func latestFeatureLevel() throws(AdminFailure) -> FeatureLevel {
        try waiting { [gateway] in try await gateway.reading.latestIntegrations().featureLevel() }
    }
}
