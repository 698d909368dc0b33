package import ChangeFeeds
import Homeserver
package import KeyValue
package import MultiRaft
import Primitives
import Projections

/// Connects a read service to a running node.
extension ReadService {
    /// Creates the read service of a node. This is the only place that connects the two.
    ///
    /// - Parameter presence: The presence state, or nil if presence is disabled.
    /// - Parameter onCorruption: Called when a read finds corrupt rows.
    /// - Parameter failed: Called for all other read failures.
    package convenience init<Store: KeyValueStore>(
        _ node: Node<Store>,
        settings: ReadSettings,
        feed: ChangeFeed,
        presence: PresenceTracker? = nil,
        onCorruption: @escaping @Sendable (StoreError) -> Void = { _ in },
        failed: @escaping @Sendable (any Error) -> Void = { _ in }
    ) {
        let (map, homes) = (node.map, node.directory.storage)
        self.init(
            settings: settings,
            map: map,
            homes: homes,
            feed: feed,
            keys: { node.key($0) },
            barrier: { node.readBarrier($0, $1) },
            makeStoreView: {
                let view = node.lazyView()
                // A sync calls the closure once per partition, so the closure avoids calling into a
                // generic type.
                let positions = view.positions
                return StoreView(
                    CorruptionReportingReader(view.store, onCorruption: onCorruption),
                    spaces: view.spaces,
                    map: map,
                    homes: homes,
                    withheld: view.withheld
                ) {
                    positions[$0] ?? .zero
                }
            },
            now: node.time.wall,
            broadcastTyping: { node.broadcastTyping($0, in: $1, milliseconds: $2) },
            freshness: ReplicaFreshness(node),
            // A write is acknowledged only after its rows have been written.
            isAlwaysCurrent: { node.isSingleNode },
            presence: presence,
            deleteToDevice: { node.submit($0, $1) },
            failed: failed
        )
    }
}

extension Node {
    fileprivate func submit(
        _ deletions: [AcknowledgeToDevice],
        _ done: @escaping @Sendable ([Int]) -> Void
    ) {
        let commands = deletions.map {
            RoutedCommand(
                Command(id: mintCommandID(), resultLifetime: 0, action: .acknowledgeToDevice($0)),
                to: partition(of: $0.userID)
            )
        }
        let groups = CommandBatch.groups(of: commands, at: featureLevel, mintID: mintCommandID)
        for (routed, offsets) in groups {
            // The result is ignored, because the next sync finds any messages that remain.
            submit(routed.command, to: routed.partition) { _ in done(offsets) }
        }
    }
}
