package import Encryption
package import Primitives

/// What the record is on the sender's disk, told to all others every few seconds.
package struct RecordHeld: PeerPayload {
    package static var kind: UInt8 { 19 }

    /// Of the audit partition's log.
    package var index: LogIndex
    /// Of the tree over the lines up to there.
    package var root: Digest
    /// The first line, from 1, where the sender's rows are not what its log says; 0 for none.
    package var firstMismatch: UInt64
    package var start: Start

    /// The sender's last start.
    package struct Start: Hashable, Sendable {
        package var number: UInt64
        /// Where the log ended on its disk; 0 where it knew that it had lost it.
        package var found: LogIndex

        package init(number: UInt64, found: LogIndex) {
            self.number = number
            self.found = found
        }
    }

    package init(index: LogIndex, root: Digest, firstMismatch: UInt64, start: Start) {
        self.index = index
        self.root = root
        self.firstMismatch = firstMismatch
        self.start = start
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(index.raw)
        writer.raw(root.bytes)
        writer.varint(firstMismatch)
        writer.varint(start.number)
        writer.varint(start.found.raw)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        index = LogIndex(try reader.varint())
        root = Digest(try reader.raw(Digest.count))
        firstMismatch = try reader.varint()
        start = Start(number: try reader.varint(), found: LogIndex(try reader.varint()))
    }
}
