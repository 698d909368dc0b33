package import Encryption
internal import Synchronization

/// The in-memory copy of one key ring and its two files. It serialises changes within the process;
/// the non-blocking file lock excludes only other processes.
///
/// Every key that was ever used is in both files, and a file older than the key ring in use is
/// never accepted. No key is therefore lost if one file fails while the node runs. Read `ring` each
/// time you need it, because a retained copy keeps keys that are dropped later.
package final class KeyRingService<Ring: SealedKeyRing>: Sendable {
    private let file: EncryptedKeyRingFile<Ring>
    private let seal: DirectorySeal
    private let inUse: Mutex<(ring: Ring, root: SecretKey)>
    /// Problems found in the files at startup, although one of them was intact.
    package let warnings: [KeyError]

    /// Opens the existing key ring of the directory that `seal` protects.
    init(_ seal: DirectorySeal, root: SecretKey) throws(KeyError) {
        file = EncryptedKeyRingFile(directory: seal.directory + "/keys")
        self.seal = seal
        let loaded = try file.load(root: root, minimumGeneration: seal.generation(of: Ring.kind))
        warnings = loaded.warnings
        inUse = Mutex((loaded.ring, root))
        // One file may be corrupt or may lack an interrupted change. Rewrite both, so that either
        // can fail next.
        _ = try change { ring in ring }
    }

    package var ring: Ring { inUse.withLock { $0.ring } }

    /// Leaves no file that a root key can decrypt. No change is possible afterwards.
    package func destroy() throws(KeyError) {
        try inUse.withLock { _ throws(KeyError) in try file.destroy() }
    }

    /// Applies `body` and returns the new key ring once it is durable in both files.
    package func change(_ body: (Ring) throws(KeyError) -> Ring) throws(KeyError) -> Ring {
        try inUse.withLock { inUse throws(KeyError) in
            inUse.ring = try file.change(
                root: inUse.root,
                minimumGeneration: inUse.ring.generation,
                inBoth: true,
                body
            )
            // The change has taken effect. After a failure, the next change or start records it.
            try? seal.setGeneration(inUse.ring.generation, of: Ring.kind)
            return inUse.ring
        }
    }

    // MARK: Root key rotation

    var root: SecretKey { inUse.withLock { $0.root } }

    /// Makes `next` the only other root key that decrypts the key ring.
    func addRoot(_ next: SecretKey) throws(KeyError) {
        let root = root
        _ = try change { ring throws(KeyError) in
            guard ring.slot(.next)?.fingerprint != next.fingerprint else { return ring }
            var ring = ring
            if ring.slot(.next) != nil {
                ring = try ring.droppingOldRoot(current: root, random: Entropy.bytes)
            }
            guard !next.isSame(as: root) else { return ring }
            return try ring.addingNextRoot(next, random: Entropy.bytes)
        }
    }

    /// Removes the old root key if `configured` is the key that `addRoot` added.
    func switchRoot(to configured: SecretKey) throws(KeyError) {
        guard ring.slot(.next)?.fingerprint == configured.fingerprint else { return }
        // Only the new key decrypts the files both before and after a write that fails halfway.
        inUse.withLock { $0.root = configured }
        _ = try change { ring throws(KeyError) in
            guard ring.slot(.next) != nil else { return ring }
            return try ring.promotingRoot()
                .droppingOldRoot(current: configured, random: Entropy.bytes)
        }
    }
}
