package import Encryption

/// Makes the tree anew from the lines of an export, and holds it against the export's own tiles and checkpoint, and
/// against what others kept. Memory does not grow with the record.
package struct ExportCheck {
    package struct Verdict: Hashable, Sendable {
        package var lines: UInt64 = 0
        /// Up to this line, all is as it was when somebody kept a checkpoint.
        package var proven: UInt64 = 0
        package var problems: [String] = []
    }

    private let checkpoint: Checkpoint
    private let key: CheckpointKey
    private let read: (_ path: String) throws -> [UInt8]?
    /// Checkpoints from elsewhere.
    package var kept: [Checkpoint] = []
    /// The next of a witness's hashes, nil behind the last.
    package var witnessed: () throws -> Digest? = { nil }
    package var progress: (_ lines: UInt64) -> Void = { _ in }

    /// - Parameter read: a file of the export, nil where there is none.
    package init(
        _ checkpoint: Checkpoint,
        by key: CheckpointKey,
        read: @escaping (_ path: String) throws -> [UInt8]?
    ) {
        self.checkpoint = checkpoint
        self.key = key
        self.read = read
    }

    package func run() throws -> Verdict {
        var (verdict, tiles, comparison) = (Verdict(), Tiles(), Comparison())
        var roots = [UInt64(0): tiles.tree.root]
        let sizes = Set(kept.map(\.size))
        // All behind the first wrong file follows from it.
        var wrong: String?
        func check(_ files: [Tiles.File]) throws {
            for file in files where try wrong == nil && read(file.path) != file.bytes {
                wrong = "\(file.path) does not match the hashes of the entries"
            }
        }
        for first in stride(from: 0, to: checkpoint.size, by: Int(Tiles.width)) {
            let range = Tiles.range(around: first, in: checkpoint.size)
            let path = Tiles.path(in: Tiles.bundleFolder, upTo: range.upperBound)
            guard let bundle = try read(path) else {
                wrong = wrong ?? "\(path) is missing"
                break
            }
            let entries = Tiles.entries(of: bundle)
            if entries.count != range.count {
                wrong = wrong ?? "\(path) has \(entries.count) entries instead of \(range.count)"
            }
            for entry in entries {
                let hash = MerkleTree.hash(ofLeaf: entry)
                comparison.take(hash, kept: try witnessed())
                try check(tiles.append(hash))
                if sizes.contains(tiles.tree.size) { roots[tiles.tree.size] = tiles.tree.root }
            }
            progress(tiles.tree.size)
        }
        try check(tiles.partial)
        while let hash = try witnessed() { comparison.take(nil, kept: hash) }
        verdict.lines = tiles.tree.size
        if let difference = comparison.difference { verdict.problems.append("\(difference)") }
        for old in kept { judge(old, by: roots[old.size], &verdict) }
        if !key.hasSigned(checkpoint) {
            verdict.problems.append("the export's checkpoint is not signed by the export's key")
        }
        if !checkpoint.isOf(tiles.tree) {
            verdict.problems.append("the entries do not match the export's own checkpoint")
        }
        if let wrong { verdict.problems.append(wrong) }
        return verdict
    }

    private func judge(_ old: Checkpoint, by root: Digest?, _ verdict: inout Verdict) {
        let name = "the saved checkpoint of \(old.size) entries"
        if !key.hasSigned(old) {
            verdict.problems.append("\(name) is not signed by this export's key")
        } else if root == nil {
            verdict.problems.append(
                """
                the export is shorter than \(name): entries were removed, or the export is older \
                than the checkpoint
                """
            )
        } else if root != old.root {
            verdict.problems.append("the export is inconsistent with \(name)")
        } else {
            verdict.proven = max(verdict.proven, old.size)
        }
    }
}
