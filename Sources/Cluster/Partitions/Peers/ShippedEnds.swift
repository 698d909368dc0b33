package import Primitives

/// A message in which the node that ships backups reports which log entries the backup targets
/// still need. Every node keeps those entries, because any node may have to ship them.
package struct ShippedEnds: PeerPayload {
    package static var kind: UInt8 { 27 }
    package var lane: PeerLane { .requests }
    /// Any node may ship the backups.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// For each partition, the last index that no target needs. A missing partition counts as 0.
    package var ends: [PartitionID: LogIndex]

    package init(_ ends: [PartitionID: LogIndex]) { self.ends = ends }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(ends.count)
        for (partition, index) in ends.sorted(by: { $0.key < $1.key }) {
            writer.u16(partition.raw)
            writer.varint(index.raw)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        ends = [:]
        for _ in 0..<(try reader.count(limit: Int(UInt16.max))) {
            let partition = PartitionID(try reader.u16())
            ends[partition] = LogIndex(try reader.varint())
        }
    }
}
