package import Primitives

/// A node's settings, so that administrators can find differences between nodes. Secrets are masked
/// beforehand.
package struct SharedSettings: PeerPayload {
    package static var kind: UInt8 { 6 }
    package var lane: PeerLane { .requests }
    /// The settings are stored under the ID of the node that sent them.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// A decoding limit that exceeds the number of settings.
    private static let valuesMax = 1_024

    /// The values by setting name.
    package var values: [ByteString: String]

    package init(_ values: [ByteString: String]) { self.values = values }

    package func encode(into writer: inout ByteWriter) {
        writer.texts(values)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        values = try reader.texts(limit: Self.valuesMax)
    }
}
