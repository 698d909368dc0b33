package import Encryption
import KeyFiles
import Primitives
import Synchronization
import Platform

/// One of this node's rings, as it is in both its files, changed by one caller at a time: the
/// files' own lock keeps other processes out and does not wait.
///
/// Every key that was ever used is in both files, and a file older than the ring in use is never
/// taken for it: whatever happens to one of the two while the node runs, no key is lost. Take the
/// ring from here each time: who holds on to one holds on to keys that are dropped later.
package final class RingKeeper<Ring: SealedRing>: Sendable {
    private let file: RingFile<Ring>
    private let root: SecretKey
    private let inUse: Mutex<Ring>
    /// What was wrong with the files at the start, though one of them is whole.
    package let warnings: [KeyError]

    /// Opens the ring, or makes it in a data folder that is new.
    init(_ directory: String, root: SecretKey, isNew: Bool) throws(KeyError) {
        file = RingFile(directory: directory)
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
        // One file may be damaged, or without a change that was cut off: from here on the two are
        // alike again, whichever is hit next.
        _ = try change { ring in ring }
    }

    package var ring: Ring { inUse.withLock { $0 } }

    /// Leaves no file that a root key opens. Nothing can be changed after it.
    func destroy() throws(KeyError) {
        try inUse.withLock { _ throws(KeyError) in try file.destroy() }
    }

    /// The ring after `body`, durable in both files.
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
