import AdminProtocol
package import AuditLog
import Encryption
import Glibc
import Platform
import Primitives

/// A store on another machine for a server's newest checkpoint and audit entry hashes. It accepts a
/// new checkpoint only if that checkpoint extends the stored tree. It contains no personal data.
package struct Witness: Sendable {
    package let directory: String
    package init(in directory: String) { self.directory = directory }

    private var checkpointFile: String { directory + "/checkpoint" }
    /// The file of entry hashes. Hashes beyond the checkpoint's size are ignored.
    private var hashesFile: String { directory + "/hashes" }
    /// A cache of the Merkle tree's right edge, which avoids reading all hashes.
    private var edgeFile: String { directory + "/edge" }
    /// The size of the log on each day of use. It dates entries independently of the server.
    private var sizesFile: String { directory + "/sizes" }

    /// Returns the stored checkpoint, or nil if none has been stored yet.
    package func checkpoint() throws -> Checkpoint? {
        guard access(checkpointFile, F_OK) == 0 else { return nil }
        guard let found = try Checkpoint(file: checkpointFile) else { throw corruptionError }
        return found
    }

    private var corruptionError: AdminFailure {
        .badArgument(
            """
            The witness data in \(directory) is corrupt. Rename that directory to start a new \
            witness.
            """
        )
    }

    /// Advances to the server's newest checkpoint.
    ///
    /// If it is inconsistent with the stored checkpoint, this method saves it as
    /// `conflicting-checkpoint` and throws. The two signed checkpoints prove the inconsistency.
    package func follow(_ fetch: AuditPage.Fetch) throws {
        try ensureOwnDirectory(directory)
        let file = try openForAppending(hashesFile)
        defer { close(file) }
        try check(flock(file, LOCK_EX) == 0)
        let known = try checkpoint()
        var tree = try known.map(tree(of:)) ?? MerkleTree()
        var page = try fetch(tree.size, true)
        let (next, key, before) = (page.checkpoint, page.key, tree.size)
        guard next != known else { return try recordSize(next.size) }
        try check(ftruncate(file, off_t(before) * off_t(Digest.count)) == 0)
        while tree.size < next.size {
            let hashes = page.items.prefix(Int(next.size - tree.size))
            guard !hashes.isEmpty, hashes.allSatisfy({ $0.count == Digest.count }) else { break }
            for hash in hashes { tree.append(Digest(hash)) }
            let bytes = Array(hashes.joined())
            try check(write(file, bytes, bytes.count) == bytes.count)
            if tree.size < next.size { page = try fetch(tree.size, false) }
        }
        guard next.matches(tree) else {
            try replaceFile(Array(next.note.utf8), at: directory + "/conflicting-checkpoint")
            throw AdminFailure.inconsistentAuditLog(
                """
                The server's audit log (\(next.size) entries) is inconsistent with the \(before) \
                entries that this machine saw earlier.
                """
            )
        }
        guard known.map(key.hasSigned) ?? true else {
            try replaceFile(Array(next.note.utf8), at: directory + "/conflicting-checkpoint")
            throw AdminFailure.inconsistentAuditLog(
                """
                The server's audit log contains the \(before) entries that this machine saw \
                earlier, but it is signed with a different key: \(key). If an administrator has \
                replaced compromised keys, rename \(directory) to start a new witness.
                """
            )
        }
        try check(fsync(file) == 0)
        var edge = ByteWriter()
        tree.encode(into: &edge)
        try replaceFile(edge.bytes, at: edgeFile)
        try replaceFile(Array(next.note.utf8), at: checkpointFile)
        try recordSize(next.size)
    }

    private func sizes() throws -> [(time: WallTime, size: UInt64)] {
        var reader = ByteReader(try readSmallFile(sizesFile) ?? [])
        var found: [(time: WallTime, size: UInt64)] = []
        while let time = try? reader.u64(), let size = try? reader.u64() {
            found.append((WallTime(milliseconds: time), size))
        }
        return found
    }

    private func recordSize(_ size: UInt64) throws {
        let (now, known) = (WallTime.now, try sizes())
        let today = now.milliseconds / millisecondsPerDay
        if let last = known.last, last.time.milliseconds / millisecondsPerDay == today { return }
        var writer = ByteWriter()
        for seen in known + [(time: now, size: size)] {
            writer.u64(seen.time.milliseconds)
            writer.u64(seen.size)
        }
        try replaceFile(writer.bytes, at: sizesFile)
    }

    /// Returns whether the oldest remaining entry was added within the retention period, which
    /// means that it was backdated. A tenth of the period is tolerated for delays and clock errors.
    func contradicts(_ expiry: ExpiryRecord) throws -> Bool {
        let since = WallTime.now.subtracting(
            milliseconds: expiry.days * millisecondsPerDay / 10 * 9
        )
        return try sizes().contains { $0.time > since && $0.size <= expiry.count }
    }

    private func check(_ isDone: Bool) throws {
        guard !isDone else { return }
        let why = String(cString: strerror(errno))
        throw AdminFailure(.diskIO, "Cannot write \(hashesFile): \(why).")
    }

    private func tree(of checkpoint: Checkpoint) throws -> MerkleTree {
        guard fileSize(hashesFile) / Digest.count >= checkpoint.size else { throw corruptionError }
        var edge = ByteReader(try readSmallFile(edgeFile) ?? [])
        if let tree = try? MerkleTree(from: &edge), checkpoint.matches(tree) { return tree }
        var tree = MerkleTree()
        let kept = try hashes(upTo: checkpoint.size)
        while let hash = try kept.next() { tree.append(hash) }
        guard checkpoint.matches(tree) else { throw corruptionError }
        return tree
    }

    func hashes(upTo size: UInt64) throws -> WitnessHashReader {
        try WitnessHashReader(in: hashesFile, count: size, orElse: corruptionError)
    }
}

/// A sequential reader of a witness's hashes.
final class WitnessHashReader {
    private var file: FileStream
    private var remaining: UInt64
    /// The hashes that were read ahead, in reverse order.
    private var buffered: [Digest] = []
    private let corruptionError: AdminFailure

    fileprivate init(in path: String, count: UInt64, orElse corruptionError: AdminFailure) throws {
        file = try FileStream(path)
        remaining = count
        self.corruptionError = corruptionError
    }

    /// Returns the next hash, or nil after the last one.
    func next() throws -> Digest? {
        guard remaining > 0 else { return nil }
        remaining -= 1
        if buffered.isEmpty {
            buffered = Digest.all(in: try file.read(Digest.count << 12)).reversed()
        }
        guard let hash = buffered.popLast() else { throw corruptionError }
        return hash
    }
}
