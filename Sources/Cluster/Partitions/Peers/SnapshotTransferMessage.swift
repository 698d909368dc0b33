package import Encryption
package import Primitives

/// A request for one part of a Raft snapshot, or the response. Any replica that has the snapshot
/// can respond.
package struct SnapshotTransferMessage: PeerPayload {
    package static var kind: UInt8 { 28 }
    package var lane: PeerLane { .blobs }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// The number of the part that is the snapshot's description. Chunk `n` is part `n + 1`.
    package static let descriptionPart = 0

    /// The kinds of transfer message.
    package enum Content: Hashable, Sendable {
        case request
        case bytes([UInt8])
        /// The sender does not have the snapshot, or its copy of the part is corrupt.
        case missing
    }

    package var partition: PartitionID
    package var from: NodeID
    /// The digest of the snapshot.
    package var digest: Digest
    package var part: Int
    /// The time of the request on the requester's clock. The response repeats it.
    package var requestedAt: MonotonicTime
    package var content: Content

    package init(
        _ partition: PartitionID,
        from: NodeID,
        digest: Digest,
        part: Int,
        requestedAt: MonotonicTime,
        _ content: Content
    ) {
        self.partition = partition
        self.from = from
        self.digest = digest
        self.part = part
        self.requestedAt = requestedAt
        self.content = content
    }

    package var reservedBytes: Int {
        if case .bytes(let bytes) = content { return bytes.count + 80 }
        return 80
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(partition.raw)
        writer.u32(from.raw)
        writer.raw(digest.bytes)
        writer.u32(UInt32(part))
        writer.u64(requestedAt.nanoseconds)
        switch content {
        case .request: writer.u8(1)
        case .bytes(let bytes):
            writer.u8(2)
            writer.blob(bytes)
        case .missing: writer.u8(3)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        partition = PartitionID(try reader.u16())
        from = NodeID(try reader.u32())
        digest = Digest(try reader.raw(Digest.count))
        part = Int(try reader.u32())
        requestedAt = MonotonicTime(nanoseconds: try reader.u64())
        switch try reader.u8() {
        case 1: content = .request
        case 2: content = .bytes(Array(try reader.blob()))
        case 3: content = .missing
        case let other: throw .unknownKind(UInt64(other))
        }
    }
}
