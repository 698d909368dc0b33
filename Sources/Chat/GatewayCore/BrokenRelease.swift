#if TEST_FEATURE_LEVEL
import Observability
import Synchronization

/// The fault of `WARBLER_TEST_RELEASE=broken`, with which tests check the health gate.
enum BrokenRelease {
    private static let isActive = BuildInfo.testRelease == "broken"
    private static let requests = Atomic(0)

    /// Returns true for every second request if the fault is active.
    static func failsRequest() -> Bool {
        isActive && requests.add(1, ordering: .relaxed).oldValue.isMultiple(of: 2)
    }
}
#endif
