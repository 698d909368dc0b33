package import Primitives

/// Somebody used up some of what they may do in the whole cluster. Each node counts in its own memory: where this
/// is lost, one of them lets them do a little more.
package struct SpentLimit: PeerPayload {
    package static var kind: UInt8 { 5 }

    /// Which limit, by its name at the gateways.
    package var limit: ByteString
    /// Whose.
    package var principal: ByteString
    package var cost: UInt64
    /// It turned out not to count.
    package var isGivenBack: Bool

    package init(limit: ByteString, principal: ByteString, cost: UInt64, isGivenBack: Bool = false)
    {
        self.limit = limit
        self.principal = principal
        self.cost = cost
        self.isGivenBack = isGivenBack
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(limit)
        writer.string(principal)
        writer.varint(cost)
        writer.bool(isGivenBack)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        limit = try reader.string()
        principal = try reader.string()
        cost = try reader.varint()
        isGivenBack = try reader.bool()
    }
}
