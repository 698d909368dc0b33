package import Primitives

/// A value that can be stored in a row of the `state` database.
package protocol RowValue: Sendable {
    var encoded: [UInt8] { get }
    init(_ bytes: [UInt8]) throws(DecodeError)
}

/// A structured row value whose encoding starts with a version. See
/// `Specs/Formats/Keyspace.md`.
package protocol Row: RowValue, Versioned {
    /// The approximate encoded size in bytes, which avoids reallocations for a large row.
    var sizeHint: Int { get }
}

extension Row {
    package var sizeHint: Int { 96 }

    @inlinable package var encoded: [UInt8] { withVersion(reserving: sizeHint) }

    @inlinable package init(_ bytes: [UInt8]) throws(DecodeError) {
        try self.init(versioned: bytes[...])
    }
}

/// A row that contains a single number, without a version.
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

/// A row of raw bytes without a version: data in another format, text, or nothing.
package struct BareRow: RowValue {
    package var bytes: [UInt8]
    package init(_ bytes: [UInt8]) { self.bytes = bytes }
    package init(_ text: String) { bytes = Array(text.utf8) }

    package var encoded: [UInt8] { bytes }

    /// The value for rows whose key contains all the information.
    package static let empty = BareRow([])
}
