package import MessageLog
package import Primitives
package import Raft

/// A request for copies of log entries that are corrupt on the sender.
package struct RepairRequest: PeerPayload {
    package static var kind: UInt8 { 11 }
    package var lane: PeerLane { .requests }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// A value of `last` that requests all entries, including possibly uncommitted ones. It is used
    /// when no node remains that could know the commit index.
    package static let end = LogIndex(.max - 1)

    package var partition: PartitionID
    package var from: NodeID
    package var first: LogIndex
    package var last: LogIndex

    package init(_ partition: PartitionID, from: NodeID, first: LogIndex, last: LogIndex) {
        self.partition = partition
        self.from = from
        self.first = first
        self.last = last
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(partition.raw)
        writer.u32(from.raw)
        writer.u64(first.raw)
        writer.u64(last.raw)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        partition = PartitionID(try reader.u16())
        from = NodeID(try reader.u32())
        first = LogIndex(try reader.u64())
        last = LogIndex(try reader.u64())
        guard first > .zero, first <= last, last.raw < .max else {
            throw .invalid("invalid log entry range \(first) to \(last)")
        }
    }
}

/// One node's copies of a partition's log entries. The receiver verifies them against its hash
/// chain.
package struct RepairResponse: PeerPayload {
    package static var kind: UInt8 { 12 }
    package var lane: PeerLane { .requests }
    /// The recipient verifies the entries before it uses them.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    package var partition: PartitionID
    /// The entries, with consecutive indexes. An empty list means that they were trimmed and no
    /// node will ever have them again.
    package var entries: [Entry]
    /// Whether the list is empty because the sender's log begins after the first requested entry.
    package var isTruncated = false

    package init(_ partition: PartitionID, _ entries: [Entry], isTruncated: Bool = false) {
        self.partition = partition
        self.entries = entries
        self.isTruncated = isTruncated && entries.isEmpty
    }

    package var first: LogIndex? { entries.first?.index }

    /// Converts the Raft entries to log entries.
    ///
    /// - Parameter clock: The timestamp of the preceding entry.
    package func records(after clock: HybridTimestamp) throws(DecodeError) -> [LogEntry] {
        var (records, clock) = ([LogEntry](), clock)
        for entry in entries {
            let record = try LogEntry(entry, after: clock)
            clock = record.clock
            records.append(record)
        }
        return records
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(partition.raw)
        writer.varint(entries.count)
        for entry in entries { entry.encode(into: &writer) }
        if entries.isEmpty { writer.bool(isTruncated) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        partition = PartitionID(try reader.u16())
        entries = []
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            let entry = try Entry(from: &reader)
            guard entries.last.map(entry.follows) ?? (entry.index > .zero) else {
                throw .invalid("the log entries are out of order")
            }
            entries.append(entry)
        }
        if entries.isEmpty { isTruncated = try reader.bool() }
    }
}
