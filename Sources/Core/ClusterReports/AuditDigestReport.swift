package import Encryption
package import Primitives

/// A digest of the audit log on the sender's disk, broadcast to all peers every few seconds.
package struct AuditDigestReport: PeerPayload {
    package static var kind: UInt8 { 19 }
    package var lane: PeerLane { .requests }
    /// A report is stored under the ID of the node that sent it.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// An index in the audit partition's log.
    package var index: LogIndex
    /// The root hash of the Merkle tree over the audit entries up to `index`.
    package var root: Digest
    /// The number, from 1, of the first audit entry at which the sender's state store differs from
    /// its log, or 0 if there is none.
    package var firstMismatch: UInt64
    package var start: Start

    /// The sender's most recent boot.
    package struct Start: Hashable, Sendable {
        package var number: UInt64
        /// The last index that the sender found on disk, or 0 if it knew that it had lost the log.
        package var found: LogIndex

        package init(number: UInt64, found: LogIndex) {
            self.number = number
            self.found = found
        }
    }

    package init(index: LogIndex, root: Digest, firstMismatch: UInt64, start: Start) {
        self.index = index
        self.root = root
        self.firstMismatch = firstMismatch
        self.start = start
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(index.raw)
        writer.raw(root.bytes)
        writer.varint(firstMismatch)
        writer.varint(start.number)
        writer.varint(start.found.raw)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        index = LogIndex(try reader.varint())
        root = Digest(try reader.raw(Digest.count))
        firstMismatch = try reader.varint()
        start = Start(number: try reader.varint(), found: LogIndex(try reader.varint()))
    }
}
