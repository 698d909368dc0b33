package import MessageLog
package import Primitives
package import Raft

extension RepairRequest {
    package var lane: PeerLane { .requests }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// A value of `last` that requests all entries, including possibly uncommitted ones. It is used
    /// when no node remains that could know the commit index.
    package static let end = LogIndex(.max - 1)

    func check() throws(DecodeError) {
        guard first > .zero, first <= last, last.raw < .max else {
            throw .invalid("invalid log entry range \(first) to \(last)")
        }
    }
}

extension RepairResponse {
    package var lane: PeerLane { .requests }
    /// The recipient verifies the entries before it uses them.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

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
