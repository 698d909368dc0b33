import AdminProtocol
package import AuditLog
import Encryption
import Glibc
import KeyFiles
import Primitives

/// Keeps a server's newest checkpoint and the hashes of its lines on another machine, and takes the next checkpoint only
/// where that grows from them. Nothing in it is personal.
package struct Witness: Sendable {
    package let folder: String
    package init(in folder: String) { self.folder = folder }

    private var checkpointFile: String { folder + "/checkpoint" }
    /// May have more than the checkpoint covers, which counts for nothing.
    private var hashesFile: String { folder + "/hashes" }
    /// Saves reading all hashes.
    private var edgeFile: String { folder + "/edge" }

    /// Nil before it has seen one.
    package func checkpoint() throws -> Checkpoint? {
        guard access(checkpointFile, F_OK) == 0 else { return nil }
        guard let found = try Checkpoint(file: checkpointFile) else { throw damaged }
        return found
    }

    private var damaged: AdminFailure {
        .badArgument(
            """
            The witness data in \(folder) is corrupt. Rename that directory to start a new \
            witness.
            """
        )
    }

    /// Goes on to the server's newest checkpoint. One that does not follow from the last is thrown, and kept beside
    /// it as `conflicting-checkpoint`: the two signatures are the proof.
    package func follow(_ fetch: RecordPage.Fetch) throws {
        try makeFolder(folder)
        let file = open(hashesFile, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        try check(file >= 0)
        defer { close(file) }
        try check(flock(file, LOCK_EX) == 0)
        let known = try checkpoint()
        var tree = try known.map(tree(of:)) ?? MerkleTree()
        var page = try fetch(tree.size, true)
        let (next, key, before) = (page.checkpoint, page.key, tree.size)
        guard next != known else { return }
        try check(ftruncate(file, off_t(before) * off_t(Digest.count)) == 0)
        while tree.size < next.size {
            let hashes = page.items.prefix(Int(next.size - tree.size))
            guard !hashes.isEmpty, hashes.allSatisfy({ $0.count == Digest.count }) else { break }
            for hash in hashes { tree.append(Digest(hash)) }
            let bytes = Array(hashes.joined())
            try check(write(file, bytes, bytes.count) == bytes.count)
            if tree.size < next.size { page = try fetch(tree.size, false) }
        }
        guard next.isOf(tree), known.map(key.hasSigned) ?? true else {
            try replaceFile(Array(next.note.utf8), at: folder + "/conflicting-checkpoint")
            throw AdminFailure.bent(
                """
                The server's audit log (\(next.size) entries) is inconsistent with the \(before) \
                entries that this machine saw earlier.
                """
            )
        }
        try check(fsync(file) == 0)
        var edge = ByteWriter()
        tree.encode(into: &edge)
        try replaceFile(edge.bytes, at: edgeFile)
        try replaceFile(Array(next.note.utf8), at: checkpointFile)
    }

    private func check(_ isDone: Bool) throws {
        guard !isDone else { return }
        let why = String(cString: strerror(errno))
        throw AdminFailure(code: "E-DISK-IO", message: "Cannot write \(hashesFile): \(why).")
    }

    private func tree(of checkpoint: Checkpoint) throws -> MerkleTree {
        guard fileSize(hashesFile) / Digest.count >= checkpoint.size else { throw damaged }
        var edge = ByteReader(try readSmallFile(edgeFile) ?? [])
        if let tree = try? MerkleTree(from: &edge), checkpoint.isOf(tree) { return tree }
        var tree = MerkleTree()
        let kept = try hashes(upTo: checkpoint.size)
        while let hash = try kept.next() { tree.append(hash) }
        guard checkpoint.isOf(tree) else { throw damaged }
        return tree
    }

    func hashes(upTo size: UInt64) throws -> KeptHashes {
        try KeptHashes(in: hashesFile, count: size, orElse: damaged)
    }
}

/// Reads a witness's hashes, one after the other.
final class KeptHashes {
    private var file: FileStream
    private var left: UInt64
    /// The next one last.
    private var ahead: [Digest] = []
    private let damaged: AdminFailure

    fileprivate init(in path: String, count: UInt64, orElse damaged: AdminFailure) throws {
        file = try FileStream(path)
        left = count
        self.damaged = damaged
    }

    /// Nil behind the last.
    func next() throws -> Digest? {
        guard left > 0 else { return nil }
        left -= 1
        if ahead.isEmpty { ahead = Digest.all(in: try file.read(Digest.count << 12)).reversed() }
        guard let hash = ahead.popLast() else { throw damaged }
        return hash
    }
}
