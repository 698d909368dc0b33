package import Encryption
import KeyFiles
import Primitives
import Synchronization
import Platform

/// The in-memory copy of one key ring and its two files. It serialises changes within the process;
/// the non-blocking file lock excludes only other processes.
///
/// Every key that was ever used is in both files, and a file older than the key ring in use is
/// never accepted. No key is therefore lost if one file fails while the node runs. Read `ring` each
/// time you need it, because a retained copy keeps keys that are dropped later.
package final class KeyRingService<Ring: SealedKeyRing>: Sendable {
    private let file: EncryptedKeyRingFile<Ring>
    private let root: SecretKey
    private let inUse: Mutex<Ring>
    /// Problems found in the files at startup, although one of them was intact.
    package let warnings: [KeyError]

    /// Opens the key ring, or creates it if the data directory is new.
    init(_ directory: String, root: SecretKey, isNew: Bool) throws(KeyError) {
        file = EncryptedKeyRingFile(directory: directory)
        self.root = root
        guard file.exists else {
            guard isNew else {
                throw KeyError(
                    .ringMissing,
                    "The data directory contains a log, but the key ring \(Ring.kind.fileName) is missing",
                    remedy:
                        "Restore keys/\(Ring.kind.fileName) from a copy of this node's data directory"
                )
            }
            inUse = Mutex(try file.create(root: root, milliseconds: WallTime.now.milliseconds))
            warnings = []
            return
        }
        let loaded = try file.load(root: root)
        warnings = loaded.warnings
        inUse = Mutex(loaded.ring)
        // One file may be corrupt or may lack an interrupted change. Rewrite both, so that either
        // can fail next.
        _ = try change { ring in ring }
    }

    package var ring: Ring { inUse.withLock { $0 } }

    /// Leaves no file that a root key can decrypt. No change is possible afterwards.
    func destroy() throws(KeyError) {
        try inUse.withLock { _ throws(KeyError) in try file.destroy() }
    }

    /// Applies `body` and returns the new key ring once it is durable in both files.
    func change(_ body: (Ring) throws(KeyError) -> Ring) throws(KeyError) -> Ring {
        try inUse.withLock { inUse throws(KeyError) in
            inUse = try file.change(
                root: root,
                minimumGeneration: inUse.generation,
                inBoth: true,
                body
            )
            return inUse
        }
    }
}
