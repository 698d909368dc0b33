package import Primitives

/// The store liveness state of a group's members: the nodes that this node supports, and the nodes
/// that support it. Each update replaces the whole view.
///
/// Time advances only through `tick()`, so support never expires on a replica that is not ticked. A
/// replica that serves lease reads must therefore be ticked even while it is quiesced.
package struct SupportView: Hashable, Sendable {
    /// Support that this node granted to another node.
    package struct Given: Hashable, Sendable {
        package var to: ReplicaID
        /// A number that increases whenever that node restarts or support is withdrawn. A leader
        /// seen in one epoch is not assumed to lead in the next.
        package var epoch: UInt64

        package init(to: ReplicaID, epoch: UInt64) {
            self.to = to
            self.epoch = epoch
        }
    }

    /// Support that another node granted to this node during this node's current boot epoch.
    package struct Received: Hashable, Sendable {
        package var by: ReplicaID
        /// The epoch in which that node granted the support. It is never 0, and is never reused
        /// after a withdrawal or a restart of that node.
        package var epoch: UInt64
        /// The ticks until the support expires. The period starts when this node sent its request,
        /// so network delay shortens it.
        package var remainingTicks: UInt64

        package init(by: ReplicaID, epoch: UInt64, remainingTicks: UInt64) {
            self.by = by
            self.epoch = epoch
            self.remainingTicks = remainingTicks
        }
    }

    package var given: [Given]
    package var received: [Received]

    package init(given: [Given], received: [Received]) {
        self.given = given
        self.received = received
    }

    func epoch(givenTo member: ReplicaID) -> UInt64? {
        given.first { $0.to == member }?.epoch
    }
}
