import Primitives

/// The parameters of a run in which the nodes move between the current release and its successor.
struct UpgradeScenario: Sendable {
    /// The successor of the current release. Only the test build has one.
    static var successor: Release? {
        #if TEST_FEATURE_LEVEL
        .next
        #else
        nil
        #endif
    }

    let next: Release
    /// Whether the operator completes the upgrade. Otherwise the operator rolls all nodes back
    /// after the faults, if that is still possible.
    let completes: Bool
}

/// The events that runs with upgrades must contain to be meaningful. The raw values label the
/// counts in the summary.
package enum UpgradeEvent: String, CaseIterable, Sendable {
    case upgrade = "upgrades"
    case downgrade = "downgrades"
    case refusedDowngrade = "refused downgrades"
    case stopOnFormat = "stops of outdated nodes"
    case finalization = "finalizations"
    case interruptedFinalization = "interrupted finalizations"
    case rejectedCommand = "new commands rejected"
    case completedCommand = "new commands completed"
    case convertedSnapshot = "old Raft snapshots installed on upgraded nodes"
}
