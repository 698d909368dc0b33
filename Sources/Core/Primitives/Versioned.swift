/// A versioned binary format, such as that of a fact, a row or a command (architecture 2.9).
///
/// To change a format, increase `version` and update `encode` and `init(from:)`. If existing data
/// must remain readable, implement `init(from:version:)` and keep the golden bytes of the old
/// version in the tests. By default, every other version is rejected as unknown.
package protocol Versioned: Sendable, Hashable {
    /// The version that `encode` writes and `init(from:)` reads.
    static var version: UInt8 { get }
    func encode(into writer: inout ByteWriter)
    init(from reader: inout ByteReader) throws(DecodeError)
    /// Reads an older version: `1 ≤ version < Self.version`.
    init(from reader: inout ByteReader, version: UInt8) throws(DecodeError)
}

extension Versioned {
    package static var version: UInt8 { 1 }

    package init(from reader: inout ByteReader, version: UInt8) throws(DecodeError) {
        throw .unknownVersion(UInt64(version))
    }

    /// Reads what was written as `version`. One that this code is too old for is refused by name.
    @inlinable
    package static func read(
        _ version: UInt8,
        from reader: inout ByteReader
    ) throws(DecodeError) -> Self {
        if version == Self.version { return try Self(from: &reader) }
        guard version > 0, version < Self.version else { throw .unknownVersion(UInt64(version)) }
        return try Self(from: &reader, version: version)
    }

    // Inlinable, so that they know the type where they are called: a replay does millions.

    /// The version, then the fields.
    @inlinable
    package func withVersion(reserving bytes: Int = 96) -> [UInt8] {
        var writer = ByteWriter(reserving: bytes)
        writer.u8(Self.version)
        encode(into: &writer)
        return writer.bytes
    }

    /// Reads what `withVersion` gave, to the last byte.
    @inlinable
    package init(versioned bytes: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let version = try reader.u8()
        self = try Self.read(version, from: &reader)
        try reader.expectEnd()
    }
}
