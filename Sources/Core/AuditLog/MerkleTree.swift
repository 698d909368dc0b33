package import Encryption
package import Primitives

/// The right edge of a Merkle tree (RFC 6962): enough to add leaves, and to say the root.
package struct MerkleTree: Hashable, Sendable {
    package private(set) var size: UInt64 = 0
    /// Roots of whole subtrees, the largest first: one for each bit of `size`.
    private var edge: [Digest] = []

    package init() {}

    package static func hash(ofLeaf leaf: ArraySlice<UInt8>) -> Digest {
        Digest(of: [0], then: leaf)
    }

    private static func hash(_ left: Digest, _ right: Digest) -> Digest {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(1 + 2 * Digest.count)
        bytes.append(1)
        left.withUnsafeBytes { bytes.append(contentsOf: $0) }
        right.withUnsafeBytes { bytes.append(contentsOf: $0) }
        return Digest(of: bytes)
    }

    /// - Parameter whole: hears of each subtree that this leaf completes, itself first.
    package mutating func append(
        _ leafHash: Digest,
        whole: (_ height: Int, _ root: Digest) -> Void = { _, _ in }
    ) {
        size += 1
        var root = leafHash
        whole(0, root)
        for below in 0..<size.trailingZeroBitCount {
            root = Self.hash(edge.removeLast(), root)
            whole(below + 1, root)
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
    /// Those that lie one behind the other. What is left over is left out.
    package static func all(in bytes: [UInt8]) -> [Digest] {
        (0..<bytes.count / count).map { Digest(bytes[($0 * count)..<($0 + 1) * count]) }
    }
}
