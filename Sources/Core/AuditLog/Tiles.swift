package import Encryption
import Primitives

/// A builder that splits a growing Merkle tree into the tile files of
/// <https://c2sp.org/tlog-tiles>.
package struct Tiles: Sendable {
    /// The path and contents of a tile file.
    package typealias File = (path: String, bytes: [UInt8])

    package static let width: UInt64 = 256
    private static let height = 8

    package private(set) var tree = MerkleTree()
    /// The hashes of the incomplete tile at each level.
    private var open = [[UInt8]](repeating: [], count: UInt64.bitWidth / height)

    package init() {}

    /// Appends a leaf and returns the tiles that it completes.
    package mutating func append(_ leafHash: Digest) -> [File] {
        var levels: [(level: Int, root: Digest)] = []
        tree.append(leafHash) { height, root in
            if height.isMultiple(of: Self.height) { levels.append((height / Self.height, root)) }
        }
        var full: [File] = []
        for (level, root) in levels {
            open[level] += root.bytes
            guard open[level].count == Int(Self.width) * Digest.count else { continue }
            full.append(tile(at: level))
            open[level] = []
        }
        return full
    }

    /// The incomplete tiles at the right edge of the tree.
    package var partial: [File] { open.indices.filter { !open[$0].isEmpty }.map(tile) }

    private func tile(at level: Int) -> File {
        (Self.path(in: "tile/\(level)", upTo: tree.size >> (level * Self.height)), open[level])
    }

    /// Returns the path of the file whose last item has the index `end - 1`.
    package static func path(in directory: String, upTo end: UInt64) -> String {
        func digits(_ number: UInt64) -> Substring { String(1_000 + number % 1_000).dropFirst() }
        var number = (end - 1) / width
        var name = String(digits(number))
        while number >= 1_000 {
            number /= 1_000
            name = "x\(digits(number))/\(name)"
        }
        return "\(directory)/\(name)" + (end.isMultiple(of: width) ? "" : ".p/\(end % width)")
    }

    /// Returns the range of leaves that share a file with `index`, in a tree with `size` leaves.
    package static func range(around index: UInt64, in size: UInt64) -> Range<UInt64> {
        let first = index - index % width
        return first..<min(first + width, size)
    }

    // MARK: Entry bundles

    package static let bundleDirectory = "tile/entries"

    package static func bundle(_ entries: [[UInt8]]) -> [UInt8] {
        var writer = ByteWriter()
        for entry in entries {
            writer.u16(UInt16(entry.count))
            writer.raw(entry)
        }
        return writer.bytes
    }

    /// Splits a bundle into entries. Trailing bytes that do not form a complete entry are returned
    /// as one more entry, so that no data escapes verification.
    package static func entries(of bundle: [UInt8]) -> [ArraySlice<UInt8>] {
        var reader = ByteReader(bundle)
        var entries: [ArraySlice<UInt8>] = []
        while !reader.isAtEnd {
            let rest = bundle.suffix(reader.remaining)
            guard let entry = try? reader.raw(Int(reader.u16())) else { return entries + [rest] }
            entries.append(entry)
        }
        return entries
    }
}
