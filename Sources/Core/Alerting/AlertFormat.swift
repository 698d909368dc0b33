package import Primitives

/// A format whose version 2 adds the email channel. Release 0.9.0 reads only version 1.
package protocol AlertFormat: Versioned {
    /// Writes the fields of the given version.
    func encode(into writer: inout ByteWriter, version: UInt8)
}

extension AlertFormat {
    package static var version: UInt8 { 2 }

    package func encode(into writer: inout ByteWriter) {
        encode(into: &writer, version: Self.version)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        try self.init(from: &reader, version: Self.version)
    }

    /// Returns the newest version that all nodes at a feature level can read, and its fields.
    package func encoded(at level: FeatureLevel) -> [UInt8] {
        let version = level < .integrations ? 1 : Self.version
        var writer = ByteWriter()
        writer.u8(version)
        encode(into: &writer, version: version)
        return writer.bytes
    }
}
