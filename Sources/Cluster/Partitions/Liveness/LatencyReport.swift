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

/// A node's measurements and its impairment, if any, which it sends to each peer five times a
/// second. Unlike a support request, a report does not wait for the disk.
package struct LatencyReport: PeerPayload {
    package static var kind: UInt8 { 60 }
    package var lane: PeerLane { .liveness }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// The values of `impairment`, indexed by their encoding.
    private static let impairments: [Impairment?] = [nil, .disk, .process, .network]

    package var from: NodeID
    /// The duration of the last log sync, or of the current write if that is longer.
    package var diskMilliseconds: UInt64 = 0
    /// The level of the `DelayBucket` for the sender's own timer.
    package var stallMilliseconds: UInt64 = 0
    /// The level of the `DelayBucket` for the receiver's reports.
    package var linkMilliseconds: UInt64 = 0
    /// The lowest such level among the sender's other peers, or `linkMilliseconds` without any.
    package var otherLinkMilliseconds: UInt64 = 0
    /// Whether the sender is persistently slow. It is impaired only if its peers can replace it.
    package var isSlow = false
    package var impairment: Impairment?

    package init(from node: NodeID) { from = node }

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
