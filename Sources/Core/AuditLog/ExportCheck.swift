package import Encryption
package import Primitives

/// A verifier for an audit log export. It rebuilds the Merkle tree from the entries and compares it
/// with the export's tiles and checkpoint, and with checkpoints and hashes saved elsewhere. Memory
/// use does not grow with the log.
package struct ExportCheck {
    /// The result of verifying an export.
    package struct VerificationResult: Hashable, Sendable {
        package var entryCount: UInt64 = 0
        /// The number of leading entries that match a saved checkpoint.
        package var verifiedCount: UInt64 = 0
        /// Whether the export contains the keys that decrypt personal data.
        package var hasEntryKeys = false
        /// The entry that accounts for the expired entries, if there are any.
        package var expiry: ExpiryRecord?
        package var problems: [String] = []
    }

    private let checkpoint: Checkpoint
    private let key: CheckpointKey
    private let read: (_ path: String) throws -> [UInt8]?
    /// The number of leading entries that the export declares as expired.
    package var expiredCount: UInt64 = 0
    /// Checkpoints that were saved outside the export.
    package var savedCheckpoints: [Checkpoint] = []
    /// Returns the witness's next entry hash, or nil after the last.
    package var witnessed: () throws -> Digest? = { nil }
    package var progress: (_ lines: UInt64) -> Void = { _ in }

    /// - Parameter read: Returns a file of the export, or nil if it does not exist.
    package init(
        _ checkpoint: Checkpoint,
        by key: CheckpointKey,
        read: @escaping (_ path: String) throws -> [UInt8]?
    ) {
        self.checkpoint = checkpoint
        self.key = key
        self.read = read
    }

    /// - Parameter now: The time on the verifier's machine.
    package func run(now: WallTime) throws -> VerificationResult {
        var (result, tiles, comparison) = (VerificationResult(), Tiles(), EntryHashComparison())
        var roots = [UInt64(0): tiles.tree.root]
        let sizes = Set(savedCheckpoints.map(\.size))
        // Only the first incorrect file is reported, because later mismatches follow from it.
        var firstFileProblem: String?
        var keyProblem: String?
        func check(_ files: [Tiles.File]) throws {
            for file in files where try firstFileProblem == nil && read(file.path) != file.bytes {
                firstFileProblem = "\(file.path) does not match the hashes of the entries"
            }
        }
        var oldestLeaf: [UInt8] = []
        func append(_ hash: Digest) throws {
            comparison.compare(hash, saved: try witnessed())
            try check(tiles.append(hash))
            if sizes.contains(tiles.tree.size) { roots[tiles.tree.size] = tiles.tree.root }
        }
        for first in stride(from: 0, to: checkpoint.size, by: Int(Tiles.width)) {
            let range = Tiles.range(around: first, in: checkpoint.size)
            let isExpired = first < expiredCount
            let path = Tiles.path(
                in: isExpired ? "tile/0" : Tiles.bundleDirectory,
                upTo: range.upperBound
            )
            guard let bundle = try read(path) else {
                firstFileProblem = firstFileProblem ?? "\(path) is missing"
                break
            }
            if isExpired {
                for hash in Digest.all(in: bundle).prefix(range.count) { try append(hash) }
                continue
            }
            let entries = Tiles.entries(of: bundle)
            if entries.count != range.count {
                firstFileProblem =
                    firstFileProblem
                    ?? "\(path) has \(entries.count) entries instead of \(range.count)"
            }
            let keysPath = Tiles.path(in: EntryKeyBundle.directory, upTo: range.upperBound)
            let entryKeys = try read(keysPath)
            if first == expiredCount {
                result.hasEntryKeys = entryKeys != nil
                oldestLeaf = Array(entries.first ?? [])
            }
            if (entryKeys != nil) != result.hasEntryKeys {
                keyProblem = keyProblem ?? "some files in \(EntryKeyBundle.directory) are missing"
            } else if let entryKeys, !isSigned(entryKeys, for: entries) {
                keyProblem = keyProblem ?? "\(keysPath) does not match its signature"
            }
            for entry in entries {
                try append(MerkleTree.hash(ofLeaf: entry))
                if expiredCount > 0, let record = ExpiryRecord(Array(entry)) {
                    result.expiry = record
                }
            }
            progress(tiles.tree.size)
        }
        try check(tiles.partial)
        while let hash = try witnessed() { comparison.compare(nil, saved: hash) }
        result.entryCount = tiles.tree.size
        if let difference = comparison.difference { result.problems.append("\(difference)") }
        for old in savedCheckpoints { verify(old, by: roots[old.size], &result) }
        if !key.hasSigned(checkpoint) {
            result.problems.append("the export's checkpoint is not signed by the export's key")
        }
        if !checkpoint.matches(tiles.tree) {
            result.problems.append("the entries do not match the export's own checkpoint")
        }
        if let firstFileProblem { result.problems.append(firstFileProblem) }
        if let keyProblem { result.problems.append(keyProblem) }
        if expiredCount > 0, let problem = expiryProblem(result.expiry, oldestLeaf, now: now) {
            result.problems.append("entries 1 to \(expiredCount) are missing, but \(problem)")
            result.expiry = nil
        }
        return result
    }

    private func expiryProblem(
        _ record: ExpiryRecord?,
        _ oldestLeaf: [UInt8],
        now: WallTime
    ) -> String? {
        guard let record, record.count == expiredCount else {
            return "no entry records their expiry"
        }
        guard record.time <= now.adding(milliseconds: millisecondsPerDay) else {
            return "their expiry is dated in the future"
        }
        return record.isJustified(by: oldestLeaf) ? nil : "they were too recent to expire"
    }

    /// Returns whether a file contains one item for each entry, followed by a valid signature.
    private func isSigned(_ file: [UInt8], for entries: [ArraySlice<UInt8>]) -> Bool {
        var items = Tiles.entries(of: file).map { Array($0) }
        guard let signature = items.popLast(), items.count == entries.count,
            // Trailing bytes in a corrupt file can form an entry that is too long for a bundle.
            entries.allSatisfy({ $0.count <= UInt16.max })
        else { return false }
        return key.hasSigned(EntryKeyBundle(items, of: entries.map { Array($0) }), with: signature)
    }

    private func verify(_ old: Checkpoint, by root: Digest?, _ result: inout VerificationResult) {
        let name = "the saved checkpoint of \(old.size) entries"
        if !key.hasSigned(old) {
            result.problems.append("\(name) is not signed by this export's key")
        } else if root == nil {
            result.problems.append(
                """
                the export is shorter than \(name): entries were removed, or the export is older \
                than the checkpoint
                """
            )
        } else if root != old.root {
            result.problems.append("the export is inconsistent with \(name)")
        } else if old.size > expiredCount {
            // A checkpoint that covers only expired entries proves nothing about the others.
            result.verifiedCount = max(result.verifiedCount, old.size)
        }
    }
}
