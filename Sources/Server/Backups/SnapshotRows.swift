package import Keyspace
import Primitives

/// Calls `body` for each row in a chunk of a Raft snapshot, in key order.
///
/// - Parameter body: Receives the table, a parser for the rest of the key, and the value.
package func snapshotRows(
    in chunk: [UInt8],
    _ body: (Table, inout KeyParser, ArraySlice<UInt8>) throws -> Void
) throws {
    var reader = ByteReader(chunk)
    var key: [UInt8] = []
    while !reader.isAtEnd {
        key.removeLast(key.count - (try reader.count(limit: key.count)))
        key.append(contentsOf: try reader.blob())
        let value = try reader.blob()
        guard let table = key.first.flatMap(Table.init) else { continue }
        try key.withUnsafeBytes { bytes in
            var rest = KeyParser(bytes, skipping: 1)
            try body(table, &rest, value)
        }
    }
}
