package import Encryption
package import Primitives
package import Projections

/// A message in which a node reports its progress with Raft snapshots to the other nodes, once a
/// second and whenever the progress changes. Each report replaces the previous one.
package struct SnapshotReport: PeerPayload {
    package static var kind: UInt8 { 26 }
    package var lane: PeerLane { .requests }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// A replica's progress with one snapshot.
    package enum Progress: Hashable, Sendable {
        case writing
        /// The replica has written the snapshot and has read it back.
        case written(Digest, byteCount: UInt64)
        /// The replica lacks the snapshot, for example because it restarted, and needs a new one.
        case missed
    }

    /// The progress of the sender's replica of one partition.
    package struct Replica: Hashable, Sendable {
        package var id: ReplicaID
        /// The index of the `SnapshotDue` entry.
        package var index: LogIndex
        package var progress: Progress

        package init(_ id: ReplicaID, index: LogIndex, _ progress: Progress) {
            self.id = id
            self.index = index
            self.progress = progress
        }
    }

    package var from: NodeID
    /// The layout of the sender's rows.
    package var layout: RowLayout
    /// The replicas that have something to report.
    package var replicas: [PartitionID: Replica]

    package init(from: NodeID, layout: RowLayout, replicas: [PartitionID: Replica]) {
        self.from = from
        self.layout = layout
        self.replicas = replicas
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(from.raw)
        writer.u32(layout.raw)
        writer.varint(replicas.count)
        for (partition, replica) in replicas.sorted(by: { $0.key < $1.key }) {
            writer.u16(partition.raw)
            writer.u64(replica.id.raw)
            writer.varint(replica.index.raw)
            switch replica.progress {
            case .writing: writer.u8(0)
            case .written(let digest, let byteCount):
                writer.u8(1)
                writer.raw(digest.bytes)
                writer.varint(byteCount)
            case .missed: writer.u8(2)
            }
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        from = NodeID(try reader.u32())
        layout = RowLayout(try reader.u32())
        replicas = [:]
        for _ in 0..<(try reader.count(limit: Int(UInt16.max))) {
            let partition = PartitionID(try reader.u16())
            let id = ReplicaID(try reader.u64())
            let index = LogIndex(try reader.varint())
            let progress: Progress
            switch try reader.u8() {
            case 0: progress = .writing
            case 1:
                let digest = Digest(try reader.raw(Digest.count))
                progress = .written(digest, byteCount: try reader.varint())
            case 2: progress = .missed
            case let other: throw .unknownKind(UInt64(other))
            }
            replicas[partition] = Replica(id, index: index, progress)
        }
    }
}
