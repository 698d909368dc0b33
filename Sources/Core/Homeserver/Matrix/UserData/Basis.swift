package import MatrixModel
import Primitives

extension MatrixError {
    /// What a command was made from is not there any more: its sender reads again, makes it anew, and has
    /// lost nothing. Told from other refusals by its value, also between releases: it stays as it is.
    package static let changedMeanwhile = MatrixError(
        .unknown,
        "Another request changed this data at the same time. Try again.",
        status: 409
    )
}

extension ByteWriter {
    /// The row that a command was made from: 0, or 1 and the log index that set it.
    mutating func basis(_ index: LogIndex?) {
        bool(index != nil)
        if let index { varint(index.raw) }
    }
}

extension ByteReader {
    mutating func basis() throws(DecodeError) -> LogIndex? {
        try bool() ? LogIndex(try varint()) : nil
    }
}
