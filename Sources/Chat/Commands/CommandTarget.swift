package import Homeserver
package import MatrixModel
package import Partitions
package import Primitives
package import Projections

/// The node to which a `CommandClient` submits commands, independent of the type of its state store.
package protocol CommandTarget: Sendable {
    var map: PartitionMap { get }
    /// The cluster's feature level, as far as this node knows.
    var featureLevel: FeatureLevel { get }
    /// The partitions that store accounts and their files.
    var accountPartitions: [PartitionID] { get }
    /// Returns the partition of an account, a room or an alias.
    func partition(of id: some ByteStringRepresentable) -> PartitionID
    /// Submits a command. `done` runs once, on a thread that must not be blocked.
    func submit(
        _ command: Command,
        to partition: PartitionID,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    )
    var mintCommandID: @Sendable () -> CommandID { get }
    /// The current time according to the majority of the nodes' clocks.
    var now: @Sendable () -> WallTime { get }
    var number: @Sendable () -> NodeID { get }
    /// Returns the partition that queues locks and audit entries for unreachable partitions, if any.
    var lockQueue: @Sendable () -> PartitionID? { get }
    var key: @Sendable (UInt64) -> KeyLookup { get }
}

/// The request on whose behalf a `CommandClient` submits commands.
package protocol CommandCaller: Sendable {
    /// The authenticated user, whose later local reads must include the request's writes.
    var user: UserID? { get }
    /// The executor that charges work to the caller.
    var executor: any TaskExecutor { get }
    /// Precedes each command. Throws if the caller has lost access.
    func beginEffect() async throws(MatrixError)
}
