package import Primitives

/// What this node has promised to others, and what others have promised to it. The turn makes a
/// `SupportView` of it for each of its replicas.
package struct NodeSupport: Hashable, Sendable {
    package struct Given: Hashable, Sendable {
        package var to: NodeID
        package var epoch: UInt64

        package init(to: NodeID, epoch: UInt64) {
            self.to = to
            self.epoch = epoch
        }
    }

    package struct Received: Hashable, Sendable {
        package var by: NodeID
        package var epoch: UInt64
        /// When it ends, by this node's monotonic clock.
        package var endsNanoseconds: MonotonicTime

        package init(by: NodeID, epoch: UInt64, endsNanoseconds: MonotonicTime) {
            self.by = by
            self.epoch = epoch
            self.endsNanoseconds = endsNanoseconds
        }
    }

    /// In the order of their nodes, as is `received`.
    package var given: [Given]
    package var received: [Received]

    package init(given: [Given] = [], received: [Received] = []) {
        self.given = given
        self.received = received
    }
}
