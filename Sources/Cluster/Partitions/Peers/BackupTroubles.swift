package import Primitives

/// What keeps the backups from going on, told by the node that ships them to all others: `warbler backup status` is
/// asked anywhere. It is said every few seconds, also where all is well, so that they know that somebody ships.
package struct BackupTroubles: PeerPayload {
    package static var kind: UInt8 { 15 }
    private static let targetsMax = 1_024

    /// By target, in words.
    package var troubles: [ByteString: String]

    package init(_ troubles: [ByteString: String]) { self.troubles = troubles }

    package func encode(into writer: inout ByteWriter) {
        writer.texts(troubles)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        troubles = try reader.texts(limit: Self.targetsMax)
    }
}
