internal import Encryption
internal import Primitives

/// A row of the `records` column family: the header, the chain value and the body.
struct StoredRow {
    static let fixedCount = RecordHeader.count + Digest.count

    var header: RecordHeader
    var headerBytes: [UInt8]
    var chain: Digest
    var body: ArraySlice<UInt8>

    init(decoding bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        header = try RecordHeader(from: &reader)
        headerBytes = Array(bytes[..<RecordHeader.count])
        chain = Digest(try reader.raw(Digest.count))
        body = reader.rest()
    }

    /// Encodes a row, and returns it with its chain value.
    static func encode(
        _ header: RecordHeader,
        after previous: Digest,
        body: [UInt8]
    ) -> (row: [UInt8], chain: Digest) {
        var writer = ByteWriter(reserving: fixedCount + body.count)
        header.encode(into: &writer)
        let chain = previous.chained(with: writer.bytes[...])
        chain.withUnsafeBytes { writer.bytes.append(contentsOf: $0) }
        writer.raw(body)
        return (writer.bytes, chain)
    }
}
