import AdminProtocol
package import AuditLog
import Encryption
import Glibc
import KeyFiles

/// The record as files that others' programs read as well (`Specs/Reference/Formats/Audit.md`).
package struct ExportFolder: Sendable {
    private static let openersFolder = "entry-keys"
    /// A bundle of the longest lines.
    private static let fileBytesMax = 17 << 20

    private let path: String
    package let checkpoint: Checkpoint
    package let key: CheckpointKey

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
    }

    /// Makes one. Its checkpoint is written last: what was cut off has none.
    package init(
        writing path: String,
        fetch: RecordPage.Fetch,
        progress: (_ lines: UInt64, _ all: UInt64) -> Void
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
        try makeFolder(path)
        var tiles = Tiles()
        var (lines, openers): ([[UInt8]], [[UInt8]]) = ([], [])
        while tiles.tree.size < checkpoint.size, !page.items.isEmpty {
            for place in page.items.indices where tiles.tree.size < checkpoint.size {
                lines.append(page.items[place])
                if place < page.openers.count { openers.append(page.openers[place]) }
                try tiles.append(MerkleTree.hash(ofLeaf: page.items[place][...])).forEach(write)
                let end = tiles.tree.size
                guard lines.count == Tiles.width || end == checkpoint.size else { continue }
                for (folder, some) in [(Tiles.bundleFolder, lines), (Self.openersFolder, openers)]
                where !some.isEmpty {
                    try write((Tiles.path(in: folder, upTo: end), Tiles.bundle(some)))
                }
                (lines, openers) = ([], [])
            }
            progress(tiles.tree.size, checkpoint.size)
            if tiles.tree.size < checkpoint.size { page = try fetch(tiles.tree.size, false) }
        }
        try tiles.partial.forEach(write)
        try write(("key", Array("\(key)\n".utf8)))
        try write(("checkpoint", Array(checkpoint.note.utf8)))
        guard checkpoint.isOf(tiles.tree) else {
            throw AdminFailure.bent(
                """
                The server's audit entries do not match its signed checkpoint. Keep \(path) as \
                evidence.
                """
            )
        }
    }

    private func write(_ file: Tiles.File) throws {
        var folder = path
        for name in file.path.split(separator: "/").dropLast() {
            folder += "/\(name)"
            if access(folder, F_OK) != 0 { try makeFolder(folder) }
        }
        try writeOwnFile(file.bytes, to: "\(path)/\(file.path)")
    }

    private func read(_ name: String) throws -> [UInt8]? {
        guard access("\(path)/\(name)", F_OK) == 0 else { return nil }
        var file = try FileStream("\(path)/\(name)")
        let count = min(file.count, Self.fileBytesMax)
        return try file.read(count)
    }

    /// Lines that lie in one tile.
    package func lines(_ range: Range<UInt64>) throws -> [ShownLine] {
        let tile = Tiles.range(around: range.lowerBound, in: checkpoint.size)
        func entries(_ folder: String) throws -> [ArraySlice<UInt8>] {
            Tiles.entries(of: try read(Tiles.path(in: folder, upTo: tile.upperBound)) ?? [])
        }
        let (leaves, openers) = (try entries(Tiles.bundleFolder), try entries(Self.openersFolder))
        guard leaves.count == tile.count else {
            throw AdminFailure.bent(
                "The export is incomplete. Run `warbler audit verify` for details."
            )
        }
        return range.map { index in
            let place = Int(index - tile.lowerBound)
            return ShownLine(Array(leaves[place]), at: index) { _ in
                place < openers.count ? Array(openers[place]) : nil
            }
        }
    }

    package func verify(
        against kept: [Checkpoint],
        witness: Witness?,
        progress: @escaping (_ lines: UInt64) -> Void = { _ in }
    ) throws -> ExportCheck.Verdict {
        var check = ExportCheck(checkpoint, by: key, read: read)
        check.kept = kept
        check.progress = progress
        if let witness, let seen = try witness.checkpoint() {
            check.kept.append(seen)
            check.witnessed = try witness.hashes(upTo: seen.size).next
        }
        return try check.run()
    }
}

extension Checkpoint {
    /// Nil where there is no such file, or it holds something else.
    package init?(file: String) throws { self.init(note: try text(of: file)) }
}

private func text(of file: String) throws -> String {
    String(decoding: try readSmallFile(file) ?? [], as: UTF8.self)
}
