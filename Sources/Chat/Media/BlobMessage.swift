package import Encryption
package import Primitives

/// A message that replicates the ciphertext of an uploaded file. All nodes store the same bytes
/// under the same name, and a node that lacks the file requests it in chunks.
package struct BlobMessage: PeerPayload {
    package static var kind: UInt8 { 13 }
    package var lane: PeerLane { .blobs }
    /// The recipient verifies a file against its hash.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// The kinds of replication message.
    package enum Content: Hashable, Sendable {
        /// The sender has a new file and is waiting for other nodes to store it.
        case offered
        /// The sender has stored the file on disk.
        case stored
        /// A request for `count` bytes starting at `offset`.
        case chunkRequest(offset: UInt64, count: UInt64)
        /// A chunk of the file, with the file's total size.
        case chunk(offset: UInt64, total: UInt64, bytes: [UInt8])
        /// The sender does not have the requested file.
        case missing
        /// The sender has abandoned the file that it offered, and nothing will ever refer to it.
        case abandoned

        /// The sender has yet to download the requested file from a backup.
        static let inBackup = Content.chunk(offset: 0, total: 0, bytes: [])
        /// A request to download the file from the backup now, and to send its first chunk.
        static let backupRequest = Content.chunkRequest(offset: 0, count: 0)
    }

    package var blob: Digest
    package var content: Content

    package init(_ blob: Digest, _ content: Content) {
        self.blob = blob
        self.content = content
    }

    package var reservedBytes: Int {
        if case .chunk(_, _, let bytes) = content { return bytes.count + 80 }
        return 64
    }

    package func encode(into writer: inout ByteWriter) {
        writer.raw(blob.bytes)
        switch content {
        case .offered: writer.u8(1)
        case .stored: writer.u8(2)
        case .chunkRequest(let offset, let count):
            writer.u8(3)
            writer.varint(offset)
            writer.varint(count)
        case .chunk(let offset, let total, let bytes):
            writer.u8(4)
            writer.varint(offset)
            writer.varint(total)
            writer.blob(bytes)
        case .missing: writer.u8(5)
        case .abandoned: writer.u8(6)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        blob = Digest(try reader.raw(Digest.count))
        switch try reader.u8() {
        case 1: content = .offered
        case 2: content = .stored
        case 3: content = .chunkRequest(offset: try reader.varint(), count: try reader.varint())
        case 4:
            content = .chunk(
                offset: try reader.varint(),
                total: try reader.varint(),
                bytes: Array(try reader.blob())
            )
        case 5: content = .missing
        case 6: content = .abandoned
        case let other: throw .unknownKind(UInt64(other))
        }
    }
}
