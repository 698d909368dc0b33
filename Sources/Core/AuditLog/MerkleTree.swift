package import Encryption
package import Primitives

/// The right edge of a Merkle tree (RFC 6962), which is sufficient to append leaves and compute the
/// root.
package struct MerkleTree: Hashable, Sendable {
    package private(set) var size: UInt64 = 0
    /// The roots of the complete subtrees, largest first. There is one for each set bit of `size`.
    private var edge: [Digest] = []

    package init() {}

    package static func hash(ofLeaf leaf: ArraySlice<UInt8>) -> Digest {
        Digest(of: [0], then: leaf)
    }

    /// Returns the leaf hash of a stored entry. The row of an expired entry is the hash itself,
    /// which is shorter than any entry.
    package static func hash(ofRow row: [UInt8]) -> Digest {
        row.count == Digest.count ? Digest(row) : hash(ofLeaf: row[...])
    }

    private static func hash(_ left: Digest, _ right: Digest) -> Digest {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(1 + 2 * Digest.count)
        bytes.append(1)
        left.withUnsafeBytes { bytes.append(contentsOf: $0) }
        right.withUnsafeBytes { bytes.append(contentsOf: $0) }
        return Digest(of: bytes)
    }

    /// Appends a leaf.
    ///
    /// - Parameter onSubtreeCompleted: Called for each subtree that the leaf completes, starting
    ///   with the leaf itself.
    package mutating func append(
        _ leafHash: Digest,
        onSubtreeCompleted: (_ height: Int, _ root: Digest) -> Void = { _, _ in }
    ) {
        size += 1
        var root = leafHash
        onSubtreeCompleted(0, root)
        for below in 0..<size.trailingZeroBitCount {
            root = Self.hash(edge.removeLast(), root)
            onSubtreeCompleted(below + 1, root)
        }
        edge.append(root)
    }

    package var root: Digest {
        guard let last = edge.last else { return Digest(of: [UInt8]()) }
        return edge.dropLast().reversed().reduce(last) { Self.hash($1, $0) }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u64(size)
        for root in edge { writer.raw(root.bytes) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        size = try reader.u64()
        for _ in 0..<size.nonzeroBitCount { edge.append(Digest(try reader.raw(Digest.count))) }
    }
}

extension Digest {
    /// Splits `bytes` into consecutive digests. Trailing bytes are ignored.
    package static func all(in bytes: [UInt8]) -> [Digest] {
        (0..<bytes.count / count).map { Digest(bytes[($0 * count)..<($0 + 1) * count]) }
    }
}
