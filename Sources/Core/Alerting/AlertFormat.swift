package import Primitives

/// A format whose version 2 adds the email channel.
package protocol AlertFormat: Versioned {}

extension AlertFormat {
    package static var version: UInt8 { 2 }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        try self.init(from: &reader, version: Self.version)
    }
}
