package import Primitives

/// The errors that block backups, broadcast by the node that ships them so that
/// `warbler backup status` works on any node. It is sent every few seconds even if there are no
/// errors, which shows that a node is shipping.
package struct BackupErrors: PeerPayload {
    package static var kind: UInt8 { 15 }
    package var lane: PeerLane { .requests }
    /// The errors are displayed with the node that sent them.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    private static let targetsMax = 1_024

    /// The error message for each backup target.
    package var errors: [ByteString: String]

    package init(_ errors: [ByteString: String]) { self.errors = errors }

    package func encode(into writer: inout ByteWriter) {
        writer.texts(errors)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        errors = try reader.texts(limit: Self.targetsMax)
    }
}
