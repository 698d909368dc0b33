package import Homeserver
import KeyValue
package import Primitives
import Projections

/// The locations of nodes and partitions.
extension Node {
    /// The topology according to this node's replica of the control partition. It is cached, so it
    /// is cheap and available without a quorum.
    package var topology: Topology { shared.topology }

    /// The locations of the accounts.
    package var directory: AccountDirectory { AccountDirectory(map, storage: shared.homes) }

    /// Returns the partition of an account, a room or an alias, without reading the store.
    package func partition(of id: some ByteStringRepresentable) -> PartitionID {
        directory.partition(of: id)
    }

    /// The partitions that store accounts and their files.
    package var accountPartitions: [PartitionID] { directory.partitions }

    /// Waits until this node has all committed writes to accounts and their files, apart from those
    /// of unreachable regions.
    ///
    /// - Returns: False if a region was unreachable. A missing row then proves nothing.
    @discardableResult
    package func readBarrierOfAccounts() async throws -> Bool {
        try await readBarrier(map.shared)
        let regional = Set(accountPartitions).subtracting(map.shared)
        let reachable = regional.subtracting(unreachablePartitions)
        try await readBarrier(reachable.sorted())
        return reachable == regional
    }

    /// The release that this node runs.
    package var release: Release { settings.release }

    /// The cluster's feature level according to this node's replica of the control partition. It
    /// is cached, and can be lower than the true level while that replica is behind.
    package var featureLevel: FeatureLevel { shared.featureLevel }
}

extension NodeShared {
    /// Updates the cached topology and feature level. If the control partition is unreadable, the
    /// previous values remain, and the scheduler reports the fault when it reads the same rows.
    func readTopology(from store: any KeyValueReader, _ map: PartitionMap) {
        let control = StateReader(spaces[.control], store)
        if let found = try? control.topology(map) { topology = found }
        if let found = try? control.featureLevel() { raiseFeatureLevel(to: found) }
    }
}
