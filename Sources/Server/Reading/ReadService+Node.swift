package import ChangeFeeds
import Homeserver
package import KeyValue
import Keyspace
package import MultiRaft
import Primitives

extension ReadService {
    /// The reading side of a node: the one place where the two are put together.
    ///
    /// - Parameters:
    ///   - presence: who is there; nil where nobody is told of it.
    ///   - damaged: hears of rows that are not what was written.
    ///   - failed: hears of everything else that could not be read.
    package convenience init<Store: KeyValueStore>(
        _ node: Node<Store>,
        settings: ReadSettings,
        feed: ChangeFeed,
        presence: PresenceBoard? = nil,
        damaged: @escaping @Sendable (StoreError) -> Void = { _ in },
        failed: @escaping @Sendable (any Error) -> Void = { _ in }
    ) {
        let map = node.map
        self.init(
            settings: settings,
            map: map,
            feed: feed,
            keys: { node.key($0) },
            barrier: { node.readBarrier($0, $1) },
            look: {
                let view = node.lateView()
                // A call for each partition of a sync: none of a generic type's.
                let positions = view.positions
                return StoreView(
                    WatchedReader(view.store, damaged: damaged),
                    spaces: view.spaces,
                    map: map,
                    withheld: view.withheld
                ) {
                    positions[$0] ?? .zero
                }
            },
            now: node.time.wall,
            tellTyping: { node.tellTyping($0, in: $1, milliseconds: $2) },
            currency: Currency(node),
            // An answer leaves when its rows are written.
            holdsAll: { node.isAlone },
            presence: presence,
            take: { taken, done in
                let command = Command(
                    id: node.mintCommandID(),
                    answerLifetime: 0,
                    action: .takeToDevice(taken)
                )
                // Whatever comes of it: the next sync finds what is still there.
                node.submit(command, to: map.partition(of: taken.userID)) { _ in done() }
            },
            failed: failed
        )
    }
}
