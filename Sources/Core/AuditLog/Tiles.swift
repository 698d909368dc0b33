package import Encryption
import Primitives

/// Cuts a tree into the files of <https://c2sp.org/tlog-tiles> while it grows.
package struct Tiles: Sendable {
    package typealias File = (path: String, bytes: [UInt8])

    package static let width: UInt64 = 256
    private static let height = 8

    package private(set) var tree = MerkleTree()
    /// Of each level, the hashes of the tile that is not full yet.
    private var open = [[UInt8]](repeating: [], count: UInt64.bitWidth / height)

    package init() {}

    /// Returns the tiles that are full by it.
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

    /// Those at the right edge.
    package var partial: [File] { open.indices.filter { !open[$0].isEmpty }.map(tile) }

    private func tile(at level: Int) -> File {
        (Self.path(in: "tile/\(level)", upTo: tree.size >> (level * Self.height)), open[level])
    }

    /// Of the file whose last item is the one before `end`.
    package static func path(in folder: String, upTo end: UInt64) -> String {
        func digits(_ number: UInt64) -> Substring { String(1_000 + number % 1_000).dropFirst() }
        var number = (end - 1) / width
        var name = String(digits(number))
        while number >= 1_000 {
            number /= 1_000
            name = "x\(digits(number))/\(name)"
        }
        return "\(folder)/\(name)" + (end.isMultiple(of: width) ? "" : ".p/\(end % width)")
    }

    /// The leaves that lie in one file with this one, in a tree of that size.
    package static func range(around index: UInt64, in size: UInt64) -> Range<UInt64> {
        let first = index - index % width
        return first..<min(first + width, size)
    }

    // MARK: Bundles

    package static let bundleFolder = "tile/entries"

    package static func bundle(_ entries: [[UInt8]]) -> [UInt8] {
        var writer = ByteWriter()
        for entry in entries {
            writer.u16(UInt16(entry.count))
            writer.raw(entry)
        }
        return writer.bytes
    }

    /// What is no whole entry at the end counts as one: nothing in a bundle goes unseen.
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
