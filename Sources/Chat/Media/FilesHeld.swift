package import Primitives

/// A query, or its response, about how many of the uploaded files referenced by the log a node
/// holds. Nodes exchange it before one of them is removed.
package struct FilesHeld: PeerPayload {
    package static var kind: UInt8 { 14 }
    package var lane: PeerLane { .requests }
    /// A node counts only its own files.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// The file counts in a response.
    package struct Count: Hashable, Sendable {
        /// The number of files that the sender's state store references, once it has applied
        /// everything that was committed when the query arrived.
        package var referenced: UInt64
        /// The number of those files that the sender has yet to fetch. It excludes files that no
        /// node has, because waiting for them would never end.
        package var missing: UInt64

        package init(referenced: UInt64, missing: UInt64) {
            self.referenced = referenced
            self.missing = missing
        }
    }

    /// The query ID, chosen by the requester.
    package var number: UInt64
    /// The counts in a response, or `nil` in a query.
    package var count: Count?

    package init(_ number: UInt64, _ count: Count? = nil) {
        self.number = number
        self.count = count
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u64(number)
        writer.bool(count != nil)
        guard let count else { return }
        writer.varint(count.referenced)
        writer.varint(count.missing)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        number = try reader.u64()
        guard try reader.bool() else { return }
        count = Count(referenced: try reader.varint(), missing: try reader.varint())
    }
}
