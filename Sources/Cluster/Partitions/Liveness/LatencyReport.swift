package import Primitives

/// The cause for which a running node is persistently much slower than its peers.
package enum Impairment: String, Sendable {
    /// The log's disk is slow or hangs.
    case disk
    /// The whole process is repeatedly stopped or receives no CPU time.
    case process
    /// The links to all peers repeatedly stall, as they do when packets are lost.
    case network
}

extension LatencyReport {
    package var lane: PeerLane { .liveness }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// The values of `impairment`, indexed by their encoding.
    private static let impairments: [Impairment?] = [nil, .disk, .process, .network]

    package func encode(into writer: inout ByteWriter) {
        writer.u32(from.raw)
        writer.varint(diskMilliseconds)
        writer.varint(stallMilliseconds)
        writer.varint(linkMilliseconds)
        writer.varint(otherLinkMilliseconds)
        writer.bool(isSlow)
        writer.u8(UInt8(Self.impairments.firstIndex(of: impairment) ?? 0))
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        from = NodeID(try reader.u32())
        diskMilliseconds = try reader.varint()
        stallMilliseconds = try reader.varint()
        linkMilliseconds = try reader.varint()
        otherLinkMilliseconds = try reader.varint()
        isSlow = try reader.bool()
        let code = Int(try reader.u8())
        guard code < Self.impairments.count else { throw .unknownKind(UInt64(code)) }
        impairment = Self.impairments[code]
    }
}
