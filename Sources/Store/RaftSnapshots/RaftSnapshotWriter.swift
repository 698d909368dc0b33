import Encryption
package import KeyValue
package import MessageLog
import Primitives
package import Projections

/// An encoder that converts the rows of a partition to the chunks of a Raft snapshot, one chunk per
/// call. Equal rows and an equal chunk size produce the same bytes on every replica.
package struct RaftSnapshotWriter: Sendable {
    /// The size at which a chunk ends, in bytes. The last row of a chunk may exceed it. A client's
    /// write can have to wait for the write of one chunk.
    package static let defaultChunkBytes = 256 << 10

    /// The description of the chunks so far. It is complete once `nextChunk` has returned nil.
    package private(set) var snapshot: RaftSnapshot
    /// The summaries of the tables so far, in key order.
    package private(set) var tables: [TableSummary] = []
    private let space: RowSpace
    private let rows: any KeyValueReader
    private let chunkBytes: Int
    /// The key at which the next chunk starts.
    private var position: [UInt8]

    /// - Parameter rows: A view of the state store in which `tail` is the last applied entry of the
    ///   partition. The view must not change.
    package init(
        _ space: RowSpace,
        in rows: any KeyValueReader,
        at tail: LogTail,
        layout: RowLayout = .current,
        chunkBytes: Int = defaultChunkBytes
    ) {
        snapshot = RaftSnapshot(partition: space.partition, layout: layout, tail: tail)
        self.space = space
        self.rows = rows
        self.chunkBytes = chunkBytes
        position = space.prefix
    }

    /// Returns the next chunk and its number, or nil if all rows have been encoded.
    package mutating func nextChunk() throws(StoreError) -> (number: Int, bytes: [UInt8])? {
        var writer = ByteWriter(reserving: chunkBytes + 4_096)
        var previous: [UInt8] = []
        let limit = chunkBytes
        var tables = tables
        try rows.scan(from: position, to: space.end, in: .state, reverse: false) { stored, value in
            // The generation is local to a node, so the key is written without its prefix.
            let key = UnsafeRawBufferPointer(rebasing: stored[RowSpace.prefixBytes...])
            var shared = 0
            while shared < min(key.count, previous.count), key[shared] == previous[shared] {
                shared += 1
            }
            previous.removeLast(previous.count - shared)
            previous.append(contentsOf: UnsafeRawBufferPointer(rebasing: key[shared...]))
            writer.varint(shared)
            writer.blob(previous[shared...])
            writer.varint(value.count)
            writer.bytes.append(contentsOf: value)
            let table = previous.first ?? 0
            if tables.last?.table != table { tables.append(TableSummary(table: table)) }
            tables[tables.count - 1].add(key: previous, value: writer.bytes.suffix(value.count))
            return writer.count < limit
        }
        self.tables = tables
        guard writer.count > 0 else { return nil }
        position = space.prefix + previous + [0]
        snapshot.chunks.append(Digest(of: writer.bytes))
        snapshot.byteCount += UInt64(writer.count)
        return (snapshot.chunks.count - 1, writer.bytes)
    }
}
