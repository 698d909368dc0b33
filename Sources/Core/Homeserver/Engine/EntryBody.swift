package import Primitives

/// The codec for the body of a log entry, which contains the facts of one decision in order.
package enum EntryBody {
    package static let version: UInt8 = 1
    /// The maximum number of facts in one entry. A user in about this many rooms can still change
    /// their display name in a single entry.
    package static let factsMax = 65_536

    package static func encode(_ facts: [Fact]) -> [UInt8] {
        var writer = ByteWriter(reserving: 1_024)
        encode(facts, into: &writer)
        return writer.bytes
    }

    package static func encode(_ facts: [Fact], into writer: inout ByteWriter) {
        precondition(facts.count <= factsMax, "the log entry has too many facts")
        writer.u8(version)
        writer.varint(facts.count)
        for fact in facts { fact.encode(into: &writer) }
    }

    package static func decode(_ bytes: ArraySlice<UInt8>) throws(DecodeError) -> [Fact] {
        var reader = ByteReader(bytes)
        let version = try reader.u8()
        guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
        let count = try reader.count(limit: factsMax)
        var facts: [Fact] = []
        facts.reserveCapacity(min(count, 1_024))
        for _ in 0..<count { facts.append(try Fact(from: &reader)) }
        try reader.expectEnd()
        return facts
    }

    /// Returns the kind of the first fact without decoding the rest, or nil if there is no fact.
    package static func firstKind(of bytes: [UInt8]) -> UInt8? {
        var reader = ByteReader(bytes)
        guard (try? reader.u8()) == version, let count = try? reader.count(limit: factsMax),
            count > 0
        else { return nil }
        return try? reader.u8()
    }
}

extension ByteWriter {
    /// Writes facts as a blob that contains an entry's body.
    mutating func entryBody(_ facts: [Fact]) { blob(EntryBody.encode(facts)) }
}

extension ByteReader {
    mutating func entryBody() throws(DecodeError) -> [Fact] { try EntryBody.decode(try blob()) }
}
