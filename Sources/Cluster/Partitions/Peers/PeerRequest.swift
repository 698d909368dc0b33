package import Primitives

/// A request for a partition's leader, with the node and number to which the outcome is returned.
package struct PeerRequest: PeerPayload {
    package static var kind: UInt8 { 2 }
    package var lane: PeerLane { .requests }
    package var reservedBytes: Int { 1_024 }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    package var from: NodeID
    /// The request's ID, which is unique for the sending node, even across restarts.
    package var number: UInt64
    package var request: ForwardedRequest

    package init(from: NodeID, number: UInt64, _ request: ForwardedRequest) {
        self.from = from
        self.number = number
        self.request = request
    }

    package var requiredLevel: FeatureLevel { request.requiredLevel }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(from.raw)
        writer.u64(number)
        writer.u8(ForwardedRequest.version)
        request.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        from = NodeID(try reader.u32())
        number = try reader.u64()
        let version = try reader.u8()
        request = try ForwardedRequest.read(version, from: &reader)
    }
}

/// The outcome of a `PeerRequest`, returned to the node that sent it.
package struct PeerOutcome: PeerPayload {
    package static var kind: UInt8 { 3 }
    package var lane: PeerLane { .requests }
    /// An outcome carries an ID that only the recipient of the request knew.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    package var partition: PartitionID
    package var number: UInt64
    package var outcome: ForwardedOutcome

    package init(_ partition: PartitionID, number: UInt64, _ outcome: ForwardedOutcome) {
        self.partition = partition
        self.number = number
        self.outcome = outcome
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(partition.raw)
        writer.u64(number)
        writer.u8(ForwardedOutcome.version)
        outcome.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        partition = PartitionID(try reader.u16())
        number = try reader.u64()
        let version = try reader.u8()
        outcome = try ForwardedOutcome.read(version, from: &reader)
    }
}
