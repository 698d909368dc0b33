package import Primitives

/// A request to add empty replicas of the sender to partitions. It implies that any earlier
/// replicas of the sender are lost.
///
/// A node repeats the request until the leaders have added the replicas. It does so when it joins,
/// and after it has lost acknowledged writes.
package struct AddReplicaRequest: PeerPayload {
    package static var kind: UInt8 { 10 }
    package var lane: PeerLane { .requests }
    package func mayComeFrom(_ node: NodeID) -> Bool { replicas.allSatisfy { $0.id.node == node } }

    /// A new replica and its partition.
    package struct Replica: Hashable, Sendable {
        package var partition: PartitionID
        package var id: ReplicaID
        package init(_ partition: PartitionID, _ id: ReplicaID) {
            self.partition = partition
            self.id = id
        }
    }

    package var replicas: [Replica]

    package init(_ replicas: [Replica]) { self.replicas = replicas }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(replicas.count)
        for replica in replicas {
            writer.u16(replica.partition.raw)
            writer.u64(replica.id.raw)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        replicas = []
        for _ in 0..<(try reader.count(limit: Int(UInt16.max) + 1)) {
            replicas.append(
                Replica(PartitionID(try reader.u16()), ReplicaID(try reader.u64()))
            )
        }
    }
}
