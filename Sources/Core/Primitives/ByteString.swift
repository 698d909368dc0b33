/// A text value that is compared, ordered and hashed by its UTF-8 bytes.
///
/// `String` compares by Unicode canonical equivalence, so it treats `K` and the Kelvin sign as
/// equal. Matrix, the storage keys and the choice of a partition all compare bytes. Every
/// identifier, and every key that a client chooses, must therefore use a type that conforms to this
/// protocol.
package protocol ByteStringRepresentable: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The text. Use it for output only; comparing it loses the byte semantics.
    var raw: String { get }

    /// Wraps text that needs no validation, such as text that was read back from storage.
    init(trusted text: String)

    /// Whether a value of this type can be a room ID. Only room IDs map to reserved partitions.
    static var canBeRoomID: Bool { get }
}

extension ByteStringRepresentable {
    @inlinable package static var canBeRoomID: Bool { false }
    @inlinable package var description: String { raw }
    @inlinable package var utf8: String.UTF8View { raw.utf8 }
    @inlinable package static func == (a: Self, b: Self) -> Bool { a.raw.sameBytes(as: b.raw) }
    @inlinable package static func < (a: Self, b: Self) -> Bool { a.raw.precedesInBytes(b.raw) }
    @inlinable package func hash(into hasher: inout Hasher) { raw.hashBytes(into: &hasher) }
}

/// An identifier whose hash alone determines its partition. A type that can hold a user ID must not
/// conform, because an account can be stored in a partition of its region.
package protocol HashPartitioned: ByteStringRepresentable {}

/// Arbitrary text with byte semantics, for client-chosen keys that have no grammar of their own,
/// such as state keys, event types, transaction IDs and tags.
package struct ByteString: ByteStringRepresentable, ExpressibleByStringInterpolation {
    package let raw: String

    @inlinable package init(_ text: String) { raw = text }
    @inlinable package init(trusted text: String) { raw = text }
    @inlinable package init(stringLiteral text: String) { raw = text }

    /// Wraps an identifier, for example a user ID that serves as a state key.
    @inlinable package init(_ identifier: some ByteStringRepresentable) { raw = identifier.raw }

    @inlinable package static var canBeRoomID: Bool { true }
    @inlinable package var isEmpty: Bool { raw.isEmpty }
}

extension String {
    /// Returns whether both strings have the same UTF-8 bytes.
    package func sameBytes(as other: String) -> Bool {
        let a = utf8
        let b = other.utf8
        guard a.count == b.count else { return false }
        let fast = a.withContiguousStorageIfAvailable { left in
            b.withContiguousStorageIfAvailable { right in
                UnsafeRawBufferPointer(left).sameBytes(as: UnsafeRawBufferPointer(right))
            }
        }
        return (fast ?? nil) ?? a.elementsEqual(b)
    }

    /// Returns whether this string sorts before `other` by its UTF-8 bytes.
    package func precedesInBytes(_ other: String) -> Bool {
        utf8.lexicographicallyPrecedes(other.utf8)
    }

    /// Hashes the UTF-8 bytes, followed by a terminator that valid UTF-8 never contains. The
    /// terminator keeps the fields of a composite key from running into each other.
    package func hashBytes(into hasher: inout Hasher) {
        var text = self
        text.withUTF8 { hasher.combine(bytes: UnsafeRawBufferPointer($0)) }
        hasher.combine(0xFF as UInt8)
    }
}

extension UnsafeRawBufferPointer {
    /// Returns whether both buffers have the same contents. Their lengths must be equal.
    package func sameBytes(as other: UnsafeRawBufferPointer) -> Bool {
        var offset = 0
        while offset + 8 <= count {
            guard
                loadUnaligned(fromByteOffset: offset, as: UInt64.self)
                    == other.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            else { return false }
            offset += 8
        }
        while offset < count {
            guard self[offset] == other[offset] else { return false }
            offset += 1
        }
        return true
    }
}

// These overloads use the same encoding as the `String` versions.

extension ByteWriter {
    @inlinable package mutating func string(_ value: some ByteStringRepresentable) {
        string(value.raw)
    }

    @inlinable package mutating func optional(_ value: (some ByteStringRepresentable)?) {
        optional(value?.raw)
    }

    /// Writes a varint count and then each value.
    @inlinable package mutating func strings(_ values: [some ByteStringRepresentable]) {
        varint(values.count)
        for value in values { string(value.raw) }
    }
}

extension ByteReader {
    @_disfavoredOverload @inlinable
    package mutating func string<Text: ByteStringRepresentable>() throws(DecodeError) -> Text {
        Text(trusted: try string() as String)
    }

    @_disfavoredOverload @inlinable
    package mutating func optionalString<Text: ByteStringRepresentable>() throws(DecodeError)
        -> Text?
    {
        try bool() ? try string() as Text : nil
    }

    /// Reads a varint count of at most `limit` and then each value.
    @_disfavoredOverload @inlinable
    package mutating func strings<Text: ByteStringRepresentable>(
        limit: Int
    ) throws(DecodeError)
        -> [Text]
    {
        try list(limit: limit) { reader throws(DecodeError) in try reader.string() }
    }
}
