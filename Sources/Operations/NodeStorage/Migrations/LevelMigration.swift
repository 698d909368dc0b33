package import Homeserver
package import Primitives
package import Projections

/// The last step of a migration, in which the control partition records the lowest feature level.
///
/// The nodes run at that level as soon as their directories have it. The record also stops a node of
/// release 0.9.0 that was not migrated.
package struct LevelMigration {
    /// The level that the control partition records.
    package let storedLevel: FeatureLevel
    /// The command that the leader of the control partition submits.
    package let command: SetFeatureLevel

    /// Returns nil unless the control partition records a level at which no node runs.
    package init?(_ control: StateReader) throws {
        storedLevel = try control.storedFeatureLevel()
        guard storedLevel < .lowest else { return nil }
        // No confirmations are collected, because a migration cannot be rolled back. The node that
        // bootstrapped the cluster can lack a row.
        let nodes = Set(try control.nodes().map(\.id)).union([NodeID(1)])
        command = SetFeatureLevel(level: .lowest, confirmedBy: nodes.sorted())
    }
}
