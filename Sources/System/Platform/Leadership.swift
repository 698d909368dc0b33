package import Primitives

/// The partitions that this node leads, for services that must run on one node only.
///
/// The answer can be out of date, so work that depends on it must be safe to run on two nodes.
package struct Leadership: Sendable {
    private let led: @Sendable () -> [PartitionID]

    /// - Parameter led: Returns the partitions that this node leads.
    package init(_ led: @escaping @Sendable () -> [PartitionID]) { self.led = led }

    /// The partitions that this node leads.
    package var partitions: [PartitionID] { led() }

    /// Returns whether this node leads `partition`.
    package func leads(_ partition: PartitionID) -> Bool { led().contains(partition) }
}
