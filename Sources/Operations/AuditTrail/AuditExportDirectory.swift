import AdminProtocol
package import AuditLog
import Encryption
import Glibc
import Platform
import Primitives

/// An export of the audit log, in a directory format that third-party tools can also read. See
/// `Specs/Formats/Audit.md`.
package struct AuditExportDirectory: Sendable {
    /// Large enough for a bundle of entries of the maximum size.
    private static let fileBytesMax = 17 << 20

    private let path: String
    package let checkpoint: Checkpoint
    package let key: CheckpointKey
    private let expiredCount: UInt64

    /// The leaf indexes of the entries that have not expired.
    package var indexes: Range<UInt64> { min(expiredCount, checkpoint.size)..<checkpoint.size }

    package init(_ path: String) throws {
        guard let checkpoint = try Checkpoint(file: path + "/checkpoint"),
            let key = CheckpointKey(try text(of: path + "/key"))
        else {
            throw AdminFailure.badArgument(
                """
                \(path) is not a complete audit log export. Create one with `warbler audit export \
                DIRECTORY`.
                """
            )
        }
        self.path = path
        self.checkpoint = checkpoint
        self.key = key
        expiredCount = UInt64(try text(of: path + "/expired").filter { !$0.isNewline }) ?? 0
    }

    /// Writes a new export to `path`. The checkpoint is written last, so an interrupted export has
    /// none.
    package init(
        writing path: String,
        fetch: AuditPage.Fetch,
        progress: (_ auditEntries: UInt64, _ all: UInt64) -> Void
    ) throws {
        guard try fileNames(in: path).isEmpty else {
            throw AdminFailure.badArgument(
                "\(path) is not empty. Specify a new or empty directory."
            )
        }
        var page = try fetch(0, true)
        self.path = path
        checkpoint = page.checkpoint
        key = page.key
        expiredCount = page.expiredCount
        try ensureOwnDirectory(path)
        var tiles = Tiles()
        var (auditEntries, entryKeys): ([[UInt8]], [[UInt8]]) = ([], [])
        while tiles.tree.size < checkpoint.size, !page.items.isEmpty {
            guard page.expiredCount <= max(expiredCount, tiles.tree.size) else {
                throw AdminFailure.badArgument(
                    "Audit entries expired during the export. Delete \(path) and export again."
                )
            }
            for offset in page.items.indices where tiles.tree.size < checkpoint.size {
                if tiles.tree.size < expiredCount {
                    try tiles.append(MerkleTree.hash(ofRow: page.items[offset])).forEach(write)
                    continue
                }
                auditEntries.append(page.items[offset])
                if offset < page.entryKeys.count { entryKeys.append(page.entryKeys[offset]) }
                try tiles.append(MerkleTree.hash(ofLeaf: page.items[offset][...])).forEach(write)
                let end = tiles.tree.size
                guard auditEntries.count == Tiles.width || end == checkpoint.size else { continue }
                if !page.signatures.isEmpty { entryKeys.append(page.signatures.removeFirst()) }
                for (directory, some) in [
                    (Tiles.bundleDirectory, auditEntries), (EntryKeyBundle.directory, entryKeys),
                ]
                where !some.isEmpty {
                    try write((Tiles.path(in: directory, upTo: end), Tiles.bundle(some)))
                }
                (auditEntries, entryKeys) = ([], [])
            }
            progress(tiles.tree.size, checkpoint.size)
            if tiles.tree.size < checkpoint.size { page = try fetch(tiles.tree.size, false) }
        }
        try tiles.partial.forEach(write)
        if expiredCount > 0 { try write(("expired", Array("\(expiredCount)\n".utf8))) }
        try write(("key", Array("\(key)\n".utf8)))
        try write(("checkpoint", Array(checkpoint.note.utf8)))
        guard checkpoint.matches(tiles.tree) else {
            throw AdminFailure.inconsistentAuditLog(
                """
                The server's audit entries do not match its signed checkpoint. Keep \(path) as \
                evidence.
                """
            )
        }
    }

    private func write(_ file: Tiles.File) throws {
        var directory = path
        for name in file.path.split(separator: "/").dropLast() {
            directory += "/\(name)"
            if access(directory, F_OK) != 0 { try ensureDirectory(directory) }
        }
        try createPrivateFile(file.bytes, to: "\(path)/\(file.path)")
    }

    private func read(_ name: String) throws -> [UInt8]? {
        guard access("\(path)/\(name)", F_OK) == 0 else { return nil }
        var file = try FileStream("\(path)/\(name)")
        let count = min(file.count, Self.fileBytesMax)
        return try file.read(count)
    }

    /// Returns the entries in `range`, which must be within one tile. It does not verify them.
    package func auditEntries(_ range: Range<UInt64>) throws -> [DecryptedAuditEntry] {
        let tile = Tiles.range(around: range.lowerBound, in: checkpoint.size)
        func entries(_ directory: String) throws -> [ArraySlice<UInt8>] {
            Tiles.entries(of: try read(Tiles.path(in: directory, upTo: tile.upperBound)) ?? [])
        }
        let (leaves, entryKeys) = (
            try entries(Tiles.bundleDirectory), try entries(EntryKeyBundle.directory)
        )
        guard leaves.count == tile.count else {
            throw AdminFailure.inconsistentAuditLog(
                "The export is incomplete. Run `warbler audit verify` for details."
            )
        }
        return range.map { index in
            let offset = Int(index - tile.lowerBound)
            return DecryptedAuditEntry(Array(leaves[offset]), at: index) { _ in
                offset < entryKeys.count ? Array(entryKeys[offset]) : nil
            }
        }
    }

    /// Throws unless the entries and their keys match the export's signatures.
    package func requireIntegrity(signedBy trustedKey: CheckpointKey?) throws {
        let problems = try verify(against: [], witness: nil, signedBy: trustedKey).problems
        guard let problem = problems.first else { return }
        throw AdminFailure.inconsistentAuditLog(
            "The export in \(path) failed verification: \(problem). Create a new export."
        )
    }

    /// Compares the export with its own signatures and with evidence that was saved elsewhere.
    ///
    /// - Parameter trustedKey: The server's verification key, from a source other than the export.
    package func verify(
        against checkpoints: [Checkpoint],
        witness: Witness?,
        signedBy trustedKey: CheckpointKey? = nil,
        progress: @escaping (_ lines: UInt64) -> Void = { _ in }
    ) throws -> ExportCheck.VerificationResult {
        var check = ExportCheck(checkpoint, by: key, read: read)
        check.savedCheckpoints = checkpoints
        check.expiredCount = expiredCount
        check.progress = progress
        if let witness, let seen = try witness.checkpoint() {
            check.savedCheckpoints.append(seen)
            check.witnessed = try witness.hashes(upTo: seen.size).next
        }
        var result = try check.run(now: WallTime.now)
        if let expiry = result.expiry, try witness?.contradicts(expiry) == true {
            result.problems.append(
                "entries 1 to \(expiry.count) are missing, but the witness shows that they were "
                    + "too recent to expire"
            )
            result.expiry = nil
        }
        if let trustedKey, trustedKey != key {
            result.problems.insert("the export is not signed by the given verification key", at: 0)
        }
        return result
    }
}

extension Checkpoint {
    /// Reads a checkpoint. Returns nil if the file does not exist or does not contain one.
    package init?(file: String) throws { self.init(note: try text(of: file)) }
}

extension CheckpointKey {
    /// Parses a verification key, or reads it from the file with that name.
    package init(textOrFile argument: String) throws {
        guard let key = try CheckpointKey(argument) ?? CheckpointKey(text(of: argument)) else {
            throw AdminFailure.badArgument(
                """
                \(argument) is neither a verification key nor a file that contains one. \
                `warbler audit status` prints the key.
                """
            )
        }
        self = key
    }
}

private func text(of file: String) throws -> String {
    String(decoding: try readSmallFile(file) ?? [], as: UTF8.self)
}
