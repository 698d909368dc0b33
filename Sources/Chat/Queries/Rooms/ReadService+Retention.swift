package import Homeserver
import Primitives
import Projections

/// Reads the retention policy.
extension ReadService {
    /// Returns the retention policy and whether expiry is paused, after a read barrier.
    package func latestRetention() async throws -> (policy: RetentionPolicy, isPaused: Bool) {
        let rows = try await latest(in: PartitionID.control).reader(.control)
        return (try rows.retentionPolicy(), try rows.isExpiryPaused())
    }
}
