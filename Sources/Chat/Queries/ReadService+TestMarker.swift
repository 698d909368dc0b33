#if TEST_FEATURE_LEVEL
import Homeserver
package import Primitives

extension ReadService {
    /// Returns the marker that the feature of the test-only level has stored in a partition.
    package func testMarker(in partition: PartitionID) async throws -> UInt64? {
        try await latest(in: partition).reader(partition).testMarker()
    }
}
#endif
