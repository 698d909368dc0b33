import Encryption
import KeyFiles
package import MultiRaft
package import RocksKeyValue

/// The loop and the thread that maintain the cluster key ring and its files on this node.
package struct ClusterKeyRingService: Sendable {
    package let loop: KeyRingLoop<RocksKeyValueStore>
    package let thread: KeyRingThread<RocksKeyValueStore>

    package init(
        _ node: RocksNode,
        _ files: NodeFiles,
        noteRemoval: @escaping @Sendable () throws -> Void,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        let (own, cluster) = (files.nodeRing, files.clusterRing)
        loop = KeyRingLoop(
            node,
            ring: KeyRingStore(
                change: { body in
                    try cluster.change { ring throws(KeyError) in
                        let next = try body(ring)
                        if next.floor > ring.floor {
                            try RecoveredDirectory.destroyOldKeyRings(in: files.directory)
                        }
                        return next
                    }
                },
                destroy: {
                    // On a full disk, there is space to record the removal only after the key rings
                    // are deleted.
                    let isNoted = (try? noteRemoval()) != nil
                    try RecoveredDirectory.destroyOldKeyRings(in: files.directory)
                    try own.destroy()
                    try cluster.destroy()
                    if !isNoted { try? noteRemoval() }
                },
                random: Entropy.bytes
            )
        )
        thread = KeyRingThread(loop, failed: failed)
        _ = thread.addObserver { [seal = files.keyRings.seal] _ in
            do { try seal.distrustGenerations(before: node.firstTrustedGeneration) } catch {
                failed(error)
            }
        }
    }

    /// Returns the erasure state of all keys destroyed so far.
    package func erasure() throws -> Erasure { Erasure(waitsFor: try loop.pendingNodes()) }
}
