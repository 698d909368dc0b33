package import Primitives

/// A notification that a principal has consumed part of a cluster-wide rate limit. Each node counts
/// in its own memory, so a lost message makes one node slightly more permissive.
package struct SpentLimit: PeerPayload {
    package static var kind: UInt8 { 5 }
    package var lane: PeerLane { .requests }
    /// Any node may report rate limit usage.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// The name of the limit, as the gateways use it.
    package var limit: ByteString
    /// The principal to which the usage is charged.
    package var principal: ByteString
    package var cost: UInt64
    /// Whether this refunds usage that turned out not to count.
    package var isRefund: Bool

    package init(limit: ByteString, principal: ByteString, cost: UInt64, isRefund: Bool = false) {
        self.limit = limit
        self.principal = principal
        self.cost = cost
        self.isRefund = isRefund
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(limit)
        writer.string(principal)
        writer.varint(cost)
        writer.bool(isRefund)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        limit = try reader.string()
        principal = try reader.string()
        cost = try reader.varint()
        isRefund = try reader.bool()
    }
}
