package import Primitives

/// What a node's settings say where all nodes should say the same, for people who look for a difference. Secrets
/// are masked before.
package struct SharedSettings: PeerPayload {
    package static var kind: UInt8 { 6 }
    /// More than there are.
    private static let valuesMax = 1_024

    /// By the settings' names.
    package var values: [ByteString: String]

    package init(_ values: [ByteString: String]) { self.values = values }

    package func encode(into writer: inout ByteWriter) {
        writer.texts(values)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        values = try reader.texts(limit: Self.valuesMax)
    }
}
