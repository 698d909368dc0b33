package import Primitives

/// The row that stores the last log entry of a partition that was applied to the state store.
package struct AppliedRow: Row {
    package var index: LogIndex
    package var term: Term
    package var clock: HybridTimestamp

    package init(index: LogIndex, term: Term, clock: HybridTimestamp) {
        self.index = index
        self.term = term
        self.clock = clock
    }
    package func encode(into writer: inout ByteWriter) {
        writer.u64(index.raw)
        writer.u64(term.raw)
        writer.u64(clock.raw)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        index = LogIndex(try reader.u64())
        term = Term(try reader.u64())
        clock = HybridTimestamp(try reader.u64())
    }
}
