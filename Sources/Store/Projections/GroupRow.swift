package import Primitives

/// The row that stores a partition's membership. It is written in the same batch as the applied
/// index, so a replica always knows its configuration at that entry.
package struct GroupRow: Row {
    /// The index of the entry that introduced this configuration. It is valid until the next such
    /// entry.
    package var since: LogIndex
    /// The encoded configuration. It is opaque here, because the row layer does not depend on Raft.
    package var group: [UInt8]

    package init(since: LogIndex, group: [UInt8]) {
        self.since = since
        self.group = group
    }
    package func encode(into writer: inout ByteWriter) {
        writer.u64(since.raw)
        writer.blob(group)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        since = LogIndex(try reader.u64())
        group = Array(try reader.blob())
    }
}
