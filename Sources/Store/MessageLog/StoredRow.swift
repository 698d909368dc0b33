internal import Encryption
internal import Primitives

/// A row of the `records` column family: the header, the chain value, the location of the body and,
/// for a permanent entry, the body.
struct StoredRow {
    /// The location of an entry's body. It follows from the retention class in the header.
    enum BodyLocation: UInt8 {
        /// The body follows this byte.
        case here = 0
        /// The body is in the compactable family, under the same key.
        case compactable = 1
    }

    static let fixedCount = RecordHeader.count + Digest.count + 1

    var header: RecordHeader
    var headerBytes: [UInt8]
    var chain: Digest
    var location: BodyLocation
    var body: ArraySlice<UInt8>

    init(decoding bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        header = try RecordHeader(from: &reader)
        headerBytes = Array(bytes[..<RecordHeader.count])
        chain = Digest(try reader.raw(Digest.count))
        let rawLocation = try reader.u8()
        guard let location = BodyLocation(rawValue: rawLocation) else {
            throw .invalid("unknown body location \(rawLocation)")
        }
        self.location = location
        body = reader.rest()
        switch location {
        case .here:
            guard header.retention == .permanent else {
                throw .invalid("a compactable entry is stored as a permanent entry")
            }
        case .compactable:
            guard header.retention == .compactable, body.isEmpty else {
                throw .invalid("a permanent entry is stored as a compactable entry")
            }
        }
    }

    /// Encodes a row, and returns it with its chain value.
    static func encode(
        _ header: RecordHeader,
        after previous: Digest,
        location: BodyLocation,
        body: [UInt8]
    ) -> (row: [UInt8], chain: Digest) {
        let inline = location == .here ? body : []
        var writer = ByteWriter(reserving: fixedCount + inline.count)
        header.encode(into: &writer)
        let chain = previous.chained(with: writer.bytes[...])
        chain.withUnsafeBytes { writer.bytes.append(contentsOf: $0) }
        writer.u8(location.rawValue)
        writer.raw(inline)
        return (writer.bytes, chain)
    }
}
