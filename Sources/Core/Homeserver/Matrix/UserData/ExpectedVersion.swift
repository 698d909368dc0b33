package import MatrixModel
import Primitives

/// Support for optimistic concurrency: the conflict error and the encoding of the row version that
/// a command expects.
extension MatrixError {
    /// The error for an optimistic concurrency conflict: the data on which a command was based has
    /// changed. The caller can safely read the data again and retry.
    ///
    /// Callers recognise this error by its value, also across releases, so the value must not
    /// change.
    package static let changedMeanwhile = MatrixError(
        .unknown,
        "Another request changed this data at the same time. Try again.",
        status: 409
    )
}

extension ByteWriter {
    /// Writes the version of the row on which a command is based: 0 for none, or 1 followed by the
    /// log index that set the row.
    mutating func expectedVersion(_ index: LogIndex?) {
        bool(index != nil)
        if let index { varint(index.raw) }
    }
}

extension ByteReader {
    mutating func expectedVersion() throws(DecodeError) -> LogIndex? {
        try bool() ? LogIndex(try varint()) : nil
    }
}
