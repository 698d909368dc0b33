package import ChangeFeeds
package import KeyValue
import Partitions
import Primitives

extension Node {
    /// The other nodes of its cluster.
    var others: [NodeID] { shared.others }

    /// Hears what other nodes know of who is there, on any thread.
    func whenPresenceComes(_ hear: @escaping @Sendable (PeerPresence) -> Void) {
        shared.whenPresenceComes(hear)
    }
}

extension PresenceBoard {
    /// Creates the presence tracker of a running node and connects it to the node's peers.
    package convenience init<Store: KeyValueStore>(
        _ node: Node<Store>,
        intervalMilliseconds: UInt64 = 5_000
    ) {
        let time = node.time
        let (wall, begun) = (time.wall(), time.monotonic())
        self.init(
            of: node.number,
            life: node.random(4).reduce(0) { $0 << 8 | UInt32($1) },
            intervalMilliseconds: intervalMilliseconds,
            // The wall clock can move backwards, which would delay every presence timeout.
            now: { wall.adding(milliseconds: time.monotonic().milliseconds(since: begun)) },
            others: { node.others },
            send: { node.send($0) }
        )
        node.whenPresenceComes { [weak self] in self?.hear($0) }
    }
}
