import Homeserver
package import Primitives

// The wire encoding of liveness messages. See `Specs/Formats/PeerMessages.md`.

/// The wire encoding of the liveness messages: support requests, support responses and heartbeats.
extension SupportRequest: PeerPayload {
    package static var kind: UInt8 { 16 }
    package var lane: PeerLane { .liveness }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// Version 1 did not include the boot time.
    package static var version: UInt8 { 2 }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(from.raw)
        writer.varint(bootEpoch)
        writer.u64(sentNanoseconds.nanoseconds)
        writer.varint(nanoseconds)
        writer.u64(foundFloor.raw)
        writer.u64(floor.raw)
        writer.varint(bootTime)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            from: NodeID(try reader.u32()),
            bootEpoch: try reader.varint(),
            sentNanoseconds: MonotonicTime(nanoseconds: try reader.u64()),
            nanoseconds: try reader.varint(),
            foundFloor: HybridTimestamp(try reader.u64()),
            floor: HybridTimestamp(try reader.u64())
        )
        bootTime = try reader.wallTime()
    }
}

extension SupportResponse: PeerPayload {
    package static var kind: UInt8 { 17 }
    package var lane: PeerLane { .liveness }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(from.raw)
        writer.varint(bootEpoch)
        writer.u64(sentNanoseconds.nanoseconds)
        writer.varint(nanoseconds)
        writer.varint(epoch)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            from: NodeID(try reader.u32()),
            bootEpoch: try reader.varint(),
            sentNanoseconds: MonotonicTime(nanoseconds: try reader.u64()),
            nanoseconds: try reader.varint(),
            epoch: try reader.varint()
        )
    }
}

extension CoalescedHeartbeat: PeerPayload {
    package static var kind: UInt8 { 18 }
    package var lane: PeerLane { .liveness }
    package var reservedBytes: Int { 32 + 32 * replicas.count }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// Version 3 did not include `hasFiles`.
    package static var version: UInt8 { 4 }

    /// A decoding limit that exceeds the possible number of partitions.
    private static let replicasMax = 1 << 17
    /// A decoding limit that exceeds the possible number of nodes.
    private static let nodesMax = 1 << 12

    package func encode(into writer: inout ByteWriter) {
        writer.u32(from.raw)
        writer.u64(number)
        writer.u64(lastReceived)
        writer.varint(wallTime)
        writer.u64(floor.raw)
        writer.u8(UInt8(space.rawValue))
        writer.bool(isStopping)
        writer.bool(hasFiles)
        for nodes in [reached, unreached] {
            writer.varint(nodes.count)
            for node in nodes { writer.u32(node.raw) }
        }
        writer.varint(replicas.count)
        for replica in replicas { replica.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let from = NodeID(try reader.u32())
        let number = try reader.u64()
        let lastReceived = try reader.u64()
        let wallTime = try reader.wallTime()
        let floor = HybridTimestamp(try reader.u64())
        let level = try reader.u8()
        guard let space = StorageSpace(rawValue: Int(level)) else {
            throw .unknownKind(UInt64(level))
        }
        let isStopping = try reader.bool()
        let hasFiles = try reader.bool()
        let reached = try Self.nodes(from: &reader)
        let unreached = try Self.nodes(from: &reader)
        let count = try reader.count(limit: min(Self.replicasMax, reader.remaining))
        var replicas: [ReplicaHeartbeat] = []
        replicas.reserveCapacity(count)
        for _ in 0..<count { replicas.append(try ReplicaHeartbeat(from: &reader)) }
        self.init(
            from: from,
            number: number,
            lastReceived: lastReceived,
            wallTime: wallTime,
            floor: floor,
            space: space,
            isStopping: isStopping,
            hasFiles: hasFiles,
            reached: reached,
            unreached: unreached,
            replicas: replicas
        )
    }

    private static func nodes(from reader: inout ByteReader) throws(DecodeError) -> [NodeID] {
        try reader.list(limit: nodesMax) { reader throws(DecodeError) in NodeID(try reader.u32()) }
    }
}

extension ReplicaHeartbeat {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.u16(partition.raw)
        writer.varint(replica.raw)
        writer.varint(term.raw)
        switch state {
        case .follower(let leader):
            writer.u8(1)
            writer.varint(leader.raw)
        case .candidate: writer.u8(2)
        case .leader: writer.u8(3)
        case .gone: writer.u8(4)
        case .newLeader: writer.u8(5)
        }
        writer.varint(commit.raw)
        writer.u64(closed.clock.raw)
        writer.varint(closed.index.raw)
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let partition = PartitionID(try reader.u16())
        let replica = ReplicaID(try reader.varint())
        let term = Term(try reader.varint())
        let state: State
        switch try reader.u8() {
        case 1: state = .follower(ReplicaID(try reader.varint()))
        case 2: state = .candidate
        case 3: state = .leader
        case 4: state = .gone
        case 5: state = .newLeader
        case let other: throw .unknownKind(UInt64(other))
        }
        let commit = LogIndex(try reader.varint())
        let clock = HybridTimestamp(try reader.u64())
        self.init(
            partition: partition,
            replica: replica,
            term: term,
            state: state,
            commit: commit,
            closed: ClosedTimestamp(clock, through: LogIndex(try reader.varint()))
        )
    }
}
