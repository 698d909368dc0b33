import Homeserver
package import Primitives

// Bytes of what nodes say of their being alive (`Specs/Reference/Formats/PeerMessages.md`).

extension SupportRequest: PeerPayload {
    package static var kind: UInt8 { 16 }
    /// 1 did not say when the start was.
    package static var version: UInt8 { 2 }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(from.raw)
        writer.varint(life)
        writer.u64(sentNanoseconds.nanoseconds)
        writer.varint(nanoseconds)
        writer.u64(foundFloor.raw)
        writer.u64(floor.raw)
        writer.varint(begunMilliseconds)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            from: NodeID(try reader.u32()),
            life: try reader.varint(),
            sentNanoseconds: MonotonicTime(nanoseconds: try reader.u64()),
            nanoseconds: try reader.varint(),
            foundFloor: HybridTimestamp(try reader.u64()),
            floor: HybridTimestamp(try reader.u64())
        )
        begunMilliseconds = try reader.wallTime()
    }
}

extension SupportAnswer: PeerPayload {
    package static var kind: UInt8 { 17 }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(from.raw)
        writer.varint(life)
        writer.u64(sentNanoseconds.nanoseconds)
        writer.varint(nanoseconds)
        writer.varint(epoch)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            from: NodeID(try reader.u32()),
            life: try reader.varint(),
            sentNanoseconds: MonotonicTime(nanoseconds: try reader.u64()),
            nanoseconds: try reader.varint(),
            epoch: try reader.varint()
        )
    }
}

extension Pulse: PeerPayload {
    package static var kind: UInt8 { 18 }
    /// 1 said nothing of the disk.
    package static var version: UInt8 { 2 }

    /// More partitions than there can be.
    private static let replicasMax = 1 << 17

    package func encode(into writer: inout ByteWriter) {
        writer.u32(from.raw)
        writer.u64(number)
        writer.u64(heard)
        writer.varint(wallTime)
        writer.u64(floor.raw)
        writer.u8(UInt8(space.rawValue))
        writer.varint(replicas.count)
        for replica in replicas { replica.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let from = NodeID(try reader.u32())
        let number = try reader.u64()
        let heard = try reader.u64()
        let wallTime = try reader.wallTime()
        let floor = HybridTimestamp(try reader.u64())
        let level = try reader.u8()
        guard let space = StorageSpace(rawValue: Int(level)) else {
            throw .unknownKind(UInt64(level))
        }
        let count = try reader.count(limit: min(Self.replicasMax, reader.remaining))
        var replicas: [ReplicaPulse] = []
        replicas.reserveCapacity(count)
        for _ in 0..<count { replicas.append(try ReplicaPulse(from: &reader)) }
        self.init(
            from: from,
            number: number,
            heard: heard,
            wallTime: wallTime,
            floor: floor,
            space: space,
            replicas: replicas
        )
    }
}

extension ReplicaPulse {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.u16(partition.raw)
        writer.varint(replica.raw)
        writer.varint(term.raw)
        switch standing {
        case .follows(let leader):
            writer.u8(1)
            writer.varint(leader.raw)
        case .campaigns: writer.u8(2)
        case .leads: writer.u8(3)
        case .gone: writer.u8(4)
        case .begins: writer.u8(5)
        }
        writer.varint(commit.raw)
        writer.u64(closed.clock.raw)
        writer.varint(closed.index.raw)
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let partition = PartitionID(try reader.u16())
        let replica = ReplicaID(try reader.varint())
        let term = Term(try reader.varint())
        let standing: Standing
        switch try reader.u8() {
        case 1: standing = .follows(ReplicaID(try reader.varint()))
        case 2: standing = .campaigns
        case 3: standing = .leads
        case 4: standing = .gone
        case 5: standing = .begins
        case let other: throw .unknownKind(UInt64(other))
        }
        let commit = LogIndex(try reader.varint())
        let clock = HybridTimestamp(try reader.u64())
        self.init(
            partition: partition,
            replica: replica,
            term: term,
            standing: standing,
            commit: commit,
            closed: ClosedTime(clock, through: LogIndex(try reader.varint()))
        )
    }
}
