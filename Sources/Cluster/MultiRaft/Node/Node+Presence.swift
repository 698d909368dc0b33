package import ChangeFeeds
package import KeyValue
import Partitions
import Primitives

/// Connects the presence tracker to the other nodes of the cluster.
extension Node {
    /// The other nodes of the cluster.
    var others: [NodeID] { shared.others }

    /// Registers a handler for presence messages from other nodes. The handler can be called on any
    /// thread.
    func onPresenceMessage(_ handler: @escaping @Sendable (PeerPresence) -> Void) {
        shared.onPresenceMessage(handler)
    }
}

extension PresenceTracker {
    /// Creates the presence tracker of a running node and connects it to the node's peers.
    package convenience init<Store: KeyValueStore>(
        _ node: Node<Store>,
        intervalMilliseconds: UInt64 = 5_000
    ) {
        let time = node.time
        let (wall, begun) = (time.wall(), time.monotonic())
        self.init(
            of: node.number,
            instanceID: node.random(4).reduce(0) { $0 << 8 | UInt32($1) },
            intervalMilliseconds: intervalMilliseconds,
            // The wall clock can move backwards, which would delay every presence timeout.
            now: { wall.adding(milliseconds: time.monotonic().milliseconds(since: begun)) },
            others: { node.others },
            send: { node.delegate.send($0) }
        )
        node.onPresenceMessage { [weak self] in self?.receive($0) }
    }
}
