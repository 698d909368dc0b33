import Encryption
import KeyFiles
package import MultiRaft
package import RocksKeyValue

/// What keeps the cluster's ring on this node, and its files.
package struct ClusterRings: Sendable {
    let loop: RingLoop<RocksKeyValueStore>
    package let thread: RingThread<RocksKeyValueStore>

    package init(
        _ node: RocksNode,
        _ files: NodeFiles,
        noteRemoval: @escaping @Sendable () throws -> Void,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        let (own, cluster) = (files.nodeRing, files.clusterRing)
        loop = RingLoop(
            node,
            ring: RingStore(
                change: { body in
                    try cluster.change { ring throws(KeyError) in try body(ring) }
                },
                destroy: {
                    // On a full disk there is room for a note once the rings are gone.
                    let isNoted = (try? noteRemoval()) != nil
                    try own.destroy()
                    try cluster.destroy()
                    if !isNoted { try? noteRemoval() }
                },
                random: Entropy.bytes
            )
        )
        thread = RingThread(loop, failed: failed)
    }

    /// How far everything is that was destroyed until now.
    package func erasure() throws -> Erasure { Erasure(waitsFor: try loop.waitedFor()) }
}
