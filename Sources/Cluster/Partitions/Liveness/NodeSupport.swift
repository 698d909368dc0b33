package import Primitives

/// The support that this node has granted to other nodes and received from them. The scheduler
/// derives a `SupportView` from it for each replica.
package struct NodeSupport: Hashable, Sendable {
    /// Support granted to one peer.
    package struct Given: Hashable, Sendable {
        package var to: NodeID
        package var epoch: UInt64

        package init(to: NodeID, epoch: UInt64) {
            self.to = to
            self.epoch = epoch
        }
    }

    /// Support received from one peer.
    package struct Received: Hashable, Sendable {
        package var by: NodeID
        package var epoch: UInt64
        /// The expiry time by this node's monotonic clock.
        package var endsNanoseconds: MonotonicTime
        /// The lowest round-trip time of the recent requests to the peer.
        package var roundTripNanoseconds: UInt64

        package init(
            by: NodeID,
            epoch: UInt64,
            endsNanoseconds: MonotonicTime,
            roundTripNanoseconds: UInt64
        ) {
            self.by = by
            self.epoch = epoch
            self.endsNanoseconds = endsNanoseconds
            self.roundTripNanoseconds = roundTripNanoseconds
        }
    }

    /// Sorted by node, as is `received`.
    package var given: [Given]
    package var received: [Received]

    package init(given: [Given] = [], received: [Received] = []) {
        self.given = given
        self.received = received
    }
}
