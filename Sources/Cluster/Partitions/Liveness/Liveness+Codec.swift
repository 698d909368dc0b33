package import Primitives

// The wire encoding of liveness messages. See `Specs/Formats/PeerMessages.md`.

/// The wire encoding of the liveness messages: support requests, support responses and heartbeats.
extension SupportRequest {
    package var lane: PeerLane { .liveness }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// Version 1 did not include the boot time.
    package static var version: UInt8 { 2 }
}

extension SupportResponse {
    package var lane: PeerLane { .liveness }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }
}

extension CoalescedHeartbeat {
    package var lane: PeerLane { .liveness }
    package var reservedBytes: Int { 32 + 32 * replicas.count }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// Version 3 did not include `hasFiles`.
    package static var version: UInt8 { 4 }

    /// A decoding limit that exceeds the possible number of partitions.
    static let replicasMax = 1 << 17
    /// A decoding limit that exceeds the possible number of nodes.
    static let nodesMax = 1 << 12

    private static func nodes(from reader: inout ByteReader) throws(DecodeError) -> [NodeID] {
        try reader.list(limit: nodesMax) { reader throws(DecodeError) in NodeID(try reader.u32()) }
    }
}
