/// A versioned binary format, such as that of a fact, a row or a command.
///
/// A type writes only `version`, and reads older versions with `init(from:version:)`. By default,
/// every other version is rejected as unknown. Before you change a format, read "Change a format"
/// in `Specs/Development/Extending.md`.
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

    /// Decodes a value of the given version. A version newer than this code throws
    /// `unknownVersion`.
    @inlinable
    package static func read(
        _ version: UInt8,
        from reader: inout ByteReader
    ) throws(DecodeError) -> Self {
        if version == Self.version { return try Self(from: &reader) }
        guard version > 0, version < Self.version else { throw .unknownVersion(UInt64(version)) }
        return try Self(from: &reader, version: version)
    }

    // These are inlinable so that callers specialise them. A replay makes millions of calls.

    /// Returns the version byte followed by the fields.
    @inlinable
    package func withVersion(reserving bytes: Int = 96) -> [UInt8] {
        var writer = ByteWriter(reserving: bytes)
        writer.u8(Self.version)
        encode(into: &writer)
        return writer.bytes
    }

    /// Decodes the output of `withVersion`, and throws if bytes remain.
    @inlinable
    package init(versioned bytes: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let version = try reader.u8()
        self = try Self.read(version, from: &reader)
        try reader.expectEnd()
    }
}
