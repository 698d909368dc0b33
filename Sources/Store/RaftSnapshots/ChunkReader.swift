import Primitives
package import Projections

/// A decoder for the rows in one chunk of a Raft snapshot.
struct ChunkReader {
    /// The key of the row that `nextValue` returned last, preceded by the prefix.
    private(set) var key: [UInt8]
    private let prefixCount: Int
    private var reader: ByteReader

    init(_ chunk: [UInt8], keyPrefix: [UInt8] = []) {
        key = keyPrefix
        prefixCount = keyPrefix.count
        reader = ByteReader(chunk)
    }

    /// Advances to the next row and returns its value, or nil at the end of the chunk.
    mutating func nextValue() throws(DecodeError) -> ArraySlice<UInt8>? {
        guard !reader.isAtEnd else { return nil }
        let length = key.count - prefixCount
        let shared = try reader.count(limit: length)
        key.removeLast(length - shared)
        key.append(contentsOf: try reader.blob())
        return try reader.blob()
    }
}

/// Calls `body` for each row in a chunk of a Raft snapshot, in key order.
///
/// - Parameter body: Receives the table, a parser for the rest of the key, and the value.
package func snapshotRows(
    in chunk: [UInt8],
    _ body: (Table, inout KeyParser, ArraySlice<UInt8>) throws -> Void
) throws {
    var reader = ChunkReader(chunk)
    while let value = try reader.nextValue() {
        guard let table = reader.key.first.flatMap(Table.init) else { continue }
        try reader.key.withUnsafeBytes { bytes in
            var rest = KeyParser(bytes, skipping: 1)
            try body(table, &rest, value)
        }
    }
}
