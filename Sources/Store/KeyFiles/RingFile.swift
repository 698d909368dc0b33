package import Encryption
internal import Glibc

package typealias KeyRingFile = RingFile<KeyRing>
package typealias ClusterRingFile = RingFile<ClusterRing>

/// A ring on disk: `KEYRING` and, one generation older, `KEYRING.prev`, in one directory; the
/// cluster's likewise under its own name.
///
/// Every change is a new file that is synced, renamed over the old one, and the directory synced;
/// at every moment of it at least one whole generation is there.
package struct RingFile<Ring: SealedRing>: Sendable {
    package let directory: String
    private var name: String { Ring.kind.fileName }
    private var current: String { "\(directory)/\(name)" }
    private var previous: String { current + ".prev" }
    /// What a change has written and not yet put in its place.
    private var unfinished: String { current + ".new" }
    private var linked: String { current + ".old" }
    private static var bytesMax: Int { 16 << 20 }

    package init(directory: String) { self.directory = directory }

    /// A ring as it was loaded.
    package struct Loaded: Sendable {
        package let ring: Ring
        /// The newer file is damaged or missing and this is the generation before it.
        package let isPrevious: Bool
        package let warnings: [KeyError]
    }

    /// Is there a ring, whole or not?
    package var exists: Bool { Files.exists(current) || Files.exists(previous) }

    /// Makes a ring for a new store. Refuses where there is one already: its keys would be lost.
    package func create(root: SecretKey, milliseconds: UInt64) throws(KeyError) -> Ring {
        try create(Ring.create(root: root, milliseconds: milliseconds, random: Entropy.bytes))
    }

    /// The same for a ring that came from elsewhere.
    package func create(_ ring: Ring) throws(KeyError) -> Ring {
        try locked { () throws(KeyError) in
            guard !exists else {
                throw KeyError(
                    .ringMissing,
                    "\(directory) already contains \(name)",
                    remedy: "Start the node with the existing key ring, or use an empty directory"
                )
            }
            // Both files from the first moment: one damaged file costs no key.
            try write(ring)
            try write(ring)
            return ring
        }
    }

    /// Opens the ring with a root key; a damaged or missing file falls back to the generation
    /// before. A wrong root never does: the older file might open with an older root.
    ///
    /// - Parameter minimumGeneration: The highest generation this node is known to have used;
    ///   anything below is `E-KEYRING-ROLLBACK`.
    package func load(
        root: SecretKey,
        minimumGeneration: UInt64 = 0
    ) throws(KeyError) -> Loaded {
        let loaded = try load(root)
        guard loaded.ring.generation >= minimumGeneration else {
            throw KeyError(
                .ringRolledBack,
                "\(name) has generation \(loaded.ring.generation), but this node has "
                    + "already used generation \(minimumGeneration)",
                remedy: "Restore the most recent \(name)"
            )
        }
        return loaded
    }

    private func load(_ root: SecretKey) throws(KeyError) -> Loaded {
        var first: KeyError
        do throws(KeyError) {
            if let bytes = try read(current) {
                let ring = try Ring(opening: bytes, root: root)
                return Loaded(ring: ring, isPrevious: false, warnings: [])
            }
            first = KeyError(
                .ringMissing,
                "\(name) is missing from \(directory)",
                remedy: "Restore \(name) from a copy, or start with an empty data directory"
            )
        } catch {
            guard error.code == .ringDamaged else { throw error }
            first = error
        }
        guard let bytes = try read(previous) else { throw first }
        let ring = try Ring(opening: bytes, root: root)
        return Loaded(ring: ring, isPrevious: true, warnings: [first])
    }

    /// What the file tells without a root key, for `warbler keys show`.
    package func preamble() throws(KeyError) -> RingPreamble {
        for path in [current, previous] {
            if let bytes = try read(path) { return try Ring.preamble(of: bytes) }
        }
        throw KeyError(
            .ringMissing,
            "\(name) is missing from \(directory)",
            remedy: "Start the node once to initialise the data directory"
        )
    }

    /// Loads, changes and writes the ring, alone among all processes that do.
    ///
    /// - Parameters:
    ///   - minimumGeneration: As for `load`: the files may have been damaged since they were
    ///     loaded, and what only the newer one holds must not be written over.
    ///   - inBoth: Also write over the generation before, so that a key that was dropped is in
    ///     neither file, and one that is new in both. The old files are overwritten where they lie
    ///     before they go, which counts where a file system writes in place.
    ///   - body: Returns the next generation. Where it returns the very ring, nothing is written,
    ///     but for what an earlier change left undone in one of the files.
    package func change(
        root: SecretKey,
        minimumGeneration: UInt64 = 0,
        inBoth: Bool = false,
        _ body: (Ring) throws(KeyError) -> Ring
    ) throws(KeyError) -> Ring {
        try locked { () throws(KeyError) in
            let loaded = try load(root: root, minimumGeneration: minimumGeneration)
            let ring = try body(loaded.ring)
            precondition(ring.generation >= loaded.ring.generation, "a change is a new generation")
            if ring.generation == loaded.ring.generation, !loaded.isPrevious {
                guard inBoth, try !previousHolds(ring, root: root) else { return ring }
            }
            try write(ring)
            if inBoth { try write(ring) }
            return ring
        }
    }

    /// Overwrites and removes every file that holds the ring's keys. Whoever does this wants
    /// nothing that lies under them any more.
    package func destroy() throws(KeyError) {
        try locked { () throws(KeyError) in
            do throws(SystemFailure) {
                for path in [current, previous, unfinished, linked] where Files.exists(path) {
                    try zero(path)
                    try Files.remove(path)
                }
                try Files.syncDirectory(directory)
            } catch {
                throw unwritable(error)
            }
        }
    }

    // MARK: a change of root

    package func addNextRoot(_ next: SecretKey, root: SecretKey) throws(KeyError) -> Ring {
        try change(root: root) { ring throws(KeyError) in
            try ring.addingNextRoot(next, random: Entropy.bytes)
        }
    }

    package func promoteRoot(root: SecretKey) throws(KeyError) -> Ring {
        try change(root: root) { ring throws(KeyError) in try ring.promotingRoot() }
    }

    /// `root` must be the promoted one.
    package func dropOldRoot(root: SecretKey) throws(KeyError) -> Ring {
        try change(root: root, inBoth: true) { ring throws(KeyError) in
            try ring.droppingOldRoot(current: root, random: Entropy.bytes)
        }
    }

    // MARK: files

    private func read(_ path: String) throws(KeyError) -> [UInt8]? {
        do throws(SystemFailure) { return try content(of: path) } catch { throw unwritable(error) }
    }

    /// Nothing where the disk cannot read the file: that is damage, and the other one is there for
    /// it. Nil when there is no such file.
    private func content(of path: String) throws(SystemFailure) -> [UInt8]? {
        do throws(SystemFailure) { return try Files.read(path, limit: Self.bytesMax) } catch {
            guard error.code == EIO else { throw error }
            return []
        }
    }

    private func write(_ ring: Ring) throws(KeyError) {
        let new = unfinished
        let old = linked
        do throws(SystemFailure) {
            // A crash left them: their blocks, too, are given back empty.
            try wipe(new)
            if Files.inode(of: old) != Files.inode(of: previous) { try wipe(old) }
            try Files.create(new, ring.encoded(nonce: Entropy.bytes(12)), replacing: true)
            if let bytes = try content(of: current) {
                // The generation that is in use becomes the previous one only while it is whole:
                // a damaged file must not push out the last good one.
                if (try? Ring.preamble(of: bytes)) != nil {
                    try Files.remove(old)
                    try Files.link(current, to: old)
                    try wipe(previous)
                    try Files.rename(old, to: previous)
                    try Files.syncDirectory(directory)
                } else {
                    // Damaged, but for one bit perhaps: it goes like every other.
                    try zero(current)
                }
            }
            try Files.rename(new, to: current)
            try Files.syncDirectory(directory)
        } catch {
            throw unwritable(error)
        }
    }

    /// Whether the generation before holds the same keys, and no other file any.
    private func previousHolds(_ ring: Ring, root: SecretKey) throws(KeyError) -> Bool {
        guard !Files.exists(unfinished), !Files.exists(linked),
            let bytes = try read(previous),
            let other = try? Ring(opening: bytes, root: root)
        else { return false }
        return other.holdsTheKeys(of: ring)
    }

    /// Overwrites what is about to lose its name, while the file in use or what is to take its
    /// place is whole.
    private func wipe(_ path: String) throws(SystemFailure) {
        // Between two steps of a change two names are of one file: that one stays.
        guard Files.inode(of: path) != Files.inode(of: current) else { return }
        try zero(path)
    }

    /// Overwrites a file with zeros, where it lies.
    private func zero(_ path: String) throws(SystemFailure) {
        guard Files.exists(path) else { return }
        let file = try OpenFile(path, O_WRONLY)
        let count = min(Int(try file.status().st_size), Self.bytesMax)
        guard count > 0 else { return }
        try file.write([UInt8](repeating: 0, count: count), at: 0)
        try file.sync()
    }

    private func locked<Result>(
        _ body: () throws(KeyError) -> Result
    ) throws(KeyError) -> Result {
        let lock = try takeLock()
        // Closing the file is not enough: a program that is being started holds it for a moment
        // too.
        defer { flock(lock.descriptor, LOCK_UN) }
        return try body()
    }

    private func takeLock() throws(KeyError) -> OpenFile {
        do throws(SystemFailure) {
            try Files.makeDirectory(directory)
            let lock = try OpenFile(current + ".lock", O_RDWR | O_CREAT)
            guard flock(lock.descriptor, LOCK_EX | LOCK_NB) == 0 else {
                throw SystemFailure("lock", lock.path)
            }
            return lock
        } catch {
            throw unwritable(error)
        }
    }

    private func unwritable(_ failure: SystemFailure) -> KeyError {
        KeyError(
            .ringUnusable,
            "Cannot access the key ring files: \(failure)",
            remedy: "Check that the directory exists, has free space and is owned by the user that "
                + "runs warblerd"
        )
    }
}
