package import Primitives

/// What a row of the `state` database holds.
package protocol RowValue: Sendable {
    var encoded: [UInt8] { get }
    init(_ bytes: [UInt8]) throws(DecodeError)
}

/// A value with fields of its own. It starts with its version; drawn in
/// `Specs/Reference/Formats/Keyspace.md`.
package protocol Row: RowValue, Versioned {
    /// About how long it is, encoded: spares a large row from being copied as it grows.
    var sizeHint: Int { get }
}

extension Row {
    package var sizeHint: Int { 96 }

    @inlinable package var encoded: [UInt8] { withVersion(reserving: sizeHint) }

    @inlinable package init(_ bytes: [UInt8]) throws(DecodeError) {
        try self.init(versioned: bytes[...])
    }
}

/// A row of one bare number, without a version.
package struct Counter: RowValue {
    package var value: UInt64
    package init(_ value: UInt64) { self.value = value }

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 8)
        writer.u64(value)
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        value = try reader.u64()
    }
}

/// A row that is the bytes themselves, without a version: of another format, a text, or none.
package struct BareRow: RowValue {
    package var bytes: [UInt8]
    package init(_ bytes: [UInt8]) { self.bytes = bytes }
    package init(_ text: String) { bytes = Array(text.utf8) }

    package var encoded: [UInt8] { bytes }

    /// For rows whose key says all.
    package static let empty = BareRow([])
}
