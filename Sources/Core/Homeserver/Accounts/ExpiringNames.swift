package import Primitives
import Projections

/// An identifier with an expiry time, such as the MAC of a token, a used code or an action that the
/// user approved.
package struct ExpiringName: Sendable, Hashable {
    package var name: [UInt8]
    package var expiresAt: WallTime
    package init(_ name: [UInt8], until expiresAt: WallTime) {
        self.name = name
        self.expiresAt = expiresAt
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        name = Array(try reader.blob())
        expiresAt = try reader.wallTime()
    }

    func encode(into writer: inout ByteWriter) {
        writer.blob(name)
        writer.varint(expiresAt)
    }
}

extension [ExpiringName] {
    package func contains(_ name: [UInt8]) -> Bool { contains { $0.name == name } }

    /// Returns the entries that have not expired at `now`.
    package func unexpired(at now: WallTime) -> Self { filter { $0.expiresAt > now } }
}

extension ByteWriter {
    mutating func names(_ names: [ExpiringName]) {
        varint(names.count)
        for name in names { name.encode(into: &self) }
    }
}

extension ByteReader {
    mutating func names() throws(DecodeError) -> [ExpiringName] {
        try list(limit: EntryBody.factsMax) { reader throws(DecodeError) in
            try ExpiringName(from: &reader)
        }
    }
}

/// The expiring identifiers of one user, most recent last. Some may have expired.
package struct ExpiringNamesRow: Row {
    package var names: [ExpiringName]
    package init(_ names: [ExpiringName]) { self.names = names }
    package func encode(into writer: inout ByteWriter) { writer.names(names) }
    package init(from reader: inout ByteReader) throws(DecodeError) { names = try reader.names() }
}
