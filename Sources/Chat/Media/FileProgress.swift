package import Primitives

/// A periodic report of how far a node has copied the uploaded files. Leaders need it to change the
/// voters safely.
package struct FileProgress: PeerPayload {
    package static var kind: UInt8 { 53 }
    package var lane: PeerLane { .requests }
    /// A node reports only its own files.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// The log index of each partition up to which the sender has all files that it can fetch.
    package var indexes: [PartitionID: LogIndex]

    package init(_ indexes: [PartitionID: LogIndex]) { self.indexes = indexes }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(indexes.count)
        for (partition, index) in indexes.sorted(by: { $0.key < $1.key }) {
            writer.u16(partition.raw)
            writer.varint(index.raw)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        indexes = [:]
        for _ in 0..<(try reader.count(limit: min(1 << 16, reader.remaining))) {
            let partition = PartitionID(try reader.u16())
            indexes[partition] = LogIndex(try reader.varint())
        }
    }
}
