package import Partitions

/// Cluster-wide rate limits: each gateway reports the usage that it has admitted to the other
/// gateways.
extension Node {
    package func broadcast(_ spent: SpentLimit) {
        let others = shared.others
        if !others.isEmpty { delegate.send(others.map { ($0, .spent(spent)) }) }
    }

    /// Registers a handler for rate limit usage on other nodes. The handler can be called on any
    /// thread.
    package func onLimitUsage(_ handler: @escaping @Sendable (SpentLimit) -> Void) {
        shared.onLimitUsage(handler)
    }
}
