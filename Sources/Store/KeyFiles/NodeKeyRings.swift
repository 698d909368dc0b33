package import Encryption
internal import Platform
internal import Primitives
internal import Synchronization

/// The two key rings of a data directory and its seal, with the operations that involve all three.
package final class NodeKeyRings: Sendable {
    package let node: KeyRingService<KeyRing>
    package let cluster: KeyRingService<ClusterKeyRing>
    package let seal: DirectorySeal
    /// The lock that serialises the steps of root key rotations.
    private let rootLock = Mutex(())

    /// Opens the key rings of a locked data directory, and completes a rotation to `root`.
    ///
    /// - Parameter isNew: Whether the directory has no data, so that missing key rings are created.
    package init(in directory: String, root: SecretKey, isNew: Bool) throws {
        let ring = try Self.nodeRing(in: directory, root: root, isNew: isNew)
        seal = try DirectorySeal(in: directory, ring: ring, isNew: isNew)
        let clusterFile = ClusterKeyRingFile(directory: directory + "/keys")
        if isNew, !clusterFile.exists {
            try seal.setGeneration(0, of: .cluster)
            _ = try clusterFile.create(root: root, milliseconds: WallTime.now.milliseconds)
        }
        node = try KeyRingService(seal, root: root)
        cluster = try KeyRingService(seal, root: root)
        try completeRootRotation { root }
    }

    /// Loads the node key ring, or creates it if it is missing from a new directory.
    package static func nodeRing(
        in directory: String,
        root: SecretKey,
        isNew: Bool
    ) throws -> KeyRing {
        let file = KeyRingFile(directory: directory + "/keys")
        guard isNew, !file.exists else { return try file.load(root: root).ring }
        let now = WallTime.now.milliseconds
        var ring = KeyRing.create(root: root, milliseconds: now, random: Entropy.bytes)
        ring.authenticatedFiles = .all
        return try file.create(ring)
    }

    /// Prepares the key ring of a node without data that a cluster has admitted, and returns the seal
    /// of its directory.
    package static func prepareToJoin(in directory: String, root: SecretKey) throws -> DirectorySeal
    {
        let ring = try KeyRingFile(directory: directory + "/keys")
            .change(root: root, inBoth: true) {
                $0.authenticating(.all)
            }
        let seal = try DirectorySeal(in: directory, ring: ring, isNew: true)
        try seal.setGeneration(0, of: .cluster)
        return seal
    }

    // MARK: Root key rotation

    /// The root key that is in use.
    package var root: SecretKey { node.root }

    /// Whether a second root key decrypts a key ring.
    package var isRotatingRoot: Bool {
        node.ring.slot(.next) != nil || cluster.ring.slot(.next) != nil
    }

    /// Lets `next` decrypt both key rings, in place of the key of any unfinished rotation. The
    /// root key in use remains valid, and passing that key cancels a rotation.
    package func beginRootRotation(to next: SecretKey) throws {
        try rootLock.withLock { _ in
            try node.addRoot(next)
            try cluster.addRoot(next)
        }
    }

    /// Removes the old root key if the provider now supplies the new key. The key rings therefore
    /// always accept the key with which the node would start.
    ///
    /// - Parameter configured: Loads the provider's key. It is called only during a rotation.
    package func completeRootRotation(configured: () throws -> SecretKey) throws {
        try rootLock.withLock { _ in
            guard isRotatingRoot else { return }
            let key = try configured()
            guard cluster.ring.slots.contains(where: { $0.fingerprint == key.fingerprint }) else {
                return
            }
            try node.switchRoot(to: key)
            try cluster.switchRoot(to: key)
        }
    }
}
