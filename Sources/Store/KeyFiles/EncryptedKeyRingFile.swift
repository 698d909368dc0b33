package import Encryption
internal import Glibc
import Platform
import Primitives

package typealias KeyRingFile = EncryptedKeyRingFile<KeyRing>
package typealias ClusterKeyRingFile = EncryptedKeyRingFile<ClusterKeyRing>

/// The files of a key ring: `KEYRING` and its previous generation `KEYRING.prev`, or their
/// equivalents for the cluster key ring.
///
/// Each change writes and syncs a new file, renames it over the old one and syncs the directory. At
/// least one intact generation exists at all times.
package struct EncryptedKeyRingFile<Ring: SealedKeyRing>: Sendable {
    package let directory: String
    private var name: String { Ring.kind.fileName }
    private var current: String { "\(directory)/\(name)" }
    private var previous: String { current + ".prev" }
    /// The temporary file that a change writes before renaming it.
    private var unfinished: String { current + ".new" }
    private var linked: String { current + ".old" }
    private static var bytesMax: Int { 16 << 20 }

    package init(directory: String) { self.directory = directory }

    /// The result of loading a key ring.
    package struct Loaded: Sendable {
        package let ring: Ring
        /// Whether the previous generation was loaded because the current file is corrupt or
        /// missing.
        package let isPrevious: Bool
        package let warnings: [KeyError]
    }

    /// Whether a key ring file exists, even a corrupt one.
    package var exists: Bool { Files.exists(current) || Files.exists(previous) }

    /// Creates the key ring of a new store. Throws if one exists, because its keys would be lost.
    package func create(root: SecretKey, milliseconds: UInt64) throws(KeyError) -> Ring {
        try create(Ring.create(root: root, milliseconds: milliseconds, random: Entropy.bytes))
    }

    /// Writes the first files for the given key ring. Throws if a key ring exists.
    package func create(_ ring: Ring) throws(KeyError) -> Ring {
        try locked { () throws(KeyError) in
            guard !exists else {
                throw KeyError(
                    .keyringMissing,
                    "\(directory) already contains \(name)",
                    remedy: "Start the node with the existing key ring, or use an empty directory"
                )
            }
            // Writing twice creates both files, so one corrupt file never loses a key.
            try write(ring)
            try write(ring)
            return ring
        }
    }

    /// Loads and decrypts the key ring, falling back to the previous generation if the file is
    /// corrupt or missing. A wrong root key never falls back, because an older root key might
    /// decrypt the older file.
    ///
    /// - Parameter minimumGeneration: The highest generation that this node is known to have used.
    ///   A lower one throws `E-KEYRING-ROLLBACK`.
    package func load(
        root: SecretKey,
        minimumGeneration: UInt64 = 0
    ) throws(KeyError) -> Loaded {
        let loaded = try load(root)
        guard loaded.ring.generation >= minimumGeneration else {
            throw KeyError(
                .keyringRollback,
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
                .keyringMissing,
                "\(name) is missing from \(directory)",
                remedy: "Restore \(name) from a copy, or start with an empty data directory"
            )
        } catch {
            guard error.code == .keyringCorrupt else { throw error }
            first = error
        }
        guard let bytes = try read(previous) else { throw first }
        let ring = try Ring(opening: bytes, root: root)
        return Loaded(ring: ring, isPrevious: true, warnings: [first])
    }

    /// Returns the part of the file that is readable without a root key, for `warbler keys show`.
    package func preamble() throws(KeyError) -> KeyRingPreamble {
        for path in [current, previous] {
            if let bytes = try read(path) { return try Ring.preamble(of: bytes) }
        }
        throw KeyError(
            .keyringMissing,
            "\(name) is missing from \(directory)",
            remedy: "Start the node once to initialise the data directory"
        )
    }

    /// Loads, changes and writes the key ring under an inter-process lock.
    ///
    /// - Parameter minimumGeneration: As for `load`. The files may have been corrupted since they
    ///   were loaded, and keys that only the newer file holds must not be overwritten.
    /// - Parameter inBoth: Whether to replace the previous generation too, so that a deleted key is
    ///   in neither file and a new key is in both. Old files are zeroed before removal, which is
    ///   effective on file systems that write in place.
    /// - Parameter body: Returns the next generation. If it returns the same generation, the files
    ///   are written only to complete an earlier change.
    package func change(
        root: SecretKey,
        minimumGeneration: UInt64 = 0,
        inBoth: Bool = false,
        _ body: (Ring) throws(KeyError) -> Ring
    ) throws(KeyError) -> Ring {
        try locked { () throws(KeyError) in
            let loaded = try load(root: root, minimumGeneration: minimumGeneration)
            let ring = try body(loaded.ring)
            precondition(
                ring.generation >= loaded.ring.generation,
                "the key ring's generation moved backwards"
            )
            if ring.generation == loaded.ring.generation, !loaded.isPrevious {
                guard inBoth, try !previousHolds(ring, root: root) else { return ring }
            }
            try write(ring)
            if inBoth { try write(ring) }
            return ring
        }
    }

    /// Zeroes and removes every file that contains the keys. All data that they encrypt becomes
    /// unreadable.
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

    // MARK: Files

    private func read(_ path: String) throws(KeyError) -> [UInt8]? {
        do throws(SystemFailure) { return try content(of: path) } catch { throw unwritable(error) }
    }

    /// Returns the file's contents, or nil if it does not exist. An I/O error gives an empty array,
    /// so that it counts as corruption and the other file is used.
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
            // A crash can leave these files. They are zeroed before their blocks are freed.
            try wipe(new)
            if Files.inode(of: old) != Files.inode(of: previous) { try wipe(old) }
            try Files.create(new, ring.encoded(nonce: Entropy.bytes(12)), replacing: true)
            if let bytes = try content(of: current) {
                // The current file becomes the previous one only if it is intact. A corrupt file
                // must not replace the last good one.
                if (try? Ring.preamble(of: bytes)) != nil {
                    try Files.remove(old)
                    try Files.link(current, to: old)
                    try wipe(previous)
                    try Files.rename(old, to: previous)
                    try Files.syncDirectory(directory)
                } else {
                    // A corrupt file may still contain recoverable keys, so it is zeroed too.
                    try zero(current)
                }
            }
            try Files.rename(new, to: current)
            try Files.syncDirectory(directory)
        } catch {
            throw unwritable(error)
        }
    }

    /// Returns whether the second file has the same generation and no temporary file remains.
    private func previousHolds(_ ring: Ring, root: SecretKey) throws(KeyError) -> Bool {
        guard !Files.exists(unfinished), !Files.exists(linked),
            let bytes = try read(previous),
            let other = try? Ring(opening: bytes, root: root)
        else { return false }
        return other.generation == ring.generation
    }

    /// Zeroes a file that is about to be unlinked. The current file or its replacement must be
    /// intact.
    private func wipe(_ path: String) throws(SystemFailure) {
        // During a change, `path` can be a hard link to the current file, which must be preserved.
        guard Files.inode(of: path) != Files.inode(of: current) else { return }
        try zero(path)
    }

    /// Overwrites a file with zeros in place. A link holds no keys, and its target is left alone.
    private func zero(_ path: String) throws(SystemFailure) {
        var target: CChar = 0
        guard Files.exists(path), readlink(path, &target, 1) < 0 else { return }
        let file = try OpenFile(path, O_WRONLY | O_NOFOLLOW)
        let count = min(Int(try file.status().st_size), Self.bytesMax)
        guard count > 0 else { return }
        try file.write([UInt8](repeating: 0, count: count), at: 0)
        try file.sync()
    }

    private func locked<Result>(
        _ body: () throws(KeyError) -> Result
    ) throws(KeyError) -> Result {
        let lock = try takeLock()
        // Closing the file is not enough, because a child process that is starting briefly shares
        // the descriptor.
        defer { flock(lock.descriptor, LOCK_UN) }
        return try body()
    }

    private func takeLock() throws(KeyError) -> OpenFile {
        do throws(SystemFailure) {
            try Files.makeDirectory(directory)
            // A link in place of the directory could lead to the key rings of another node.
            _ = try OpenFile(directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
            let lock = try OpenFile(current + ".lock", O_RDWR | O_CREAT | O_NOFOLLOW)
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
            .keyringIO,
            "Cannot access the key ring files: \(failure)",
            remedy: "Check that the directory exists, has free space and is owned by the user that "
                + "runs warblerd"
        )
    }
}
