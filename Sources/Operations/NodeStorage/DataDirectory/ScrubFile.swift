package import MultiRaft
import Platform
import Primitives

/// The file that stores the position of the scrub, so that a node that restarts often still checks
/// all of its data. It contains the partition, the chunk and the log index as decimal numbers.
package struct ScrubFile {
    private let path: String

    package init(directory: String) { path = directory + "/scrub" }

    /// Returns nil if the file is missing or unreadable. The scrub then begins a new round.
    package func read() -> LogScrub.Position? {
        let text = String(decoding: (try? readSmallFile(path)) ?? [], as: UTF8.self)
        let fields = text.split(whereSeparator: \.isWhitespace)
        guard fields.count == 3, let partition = UInt16(fields[0]), let chunk = UInt32(fields[1]),
            let entry = UInt64(fields[2])
        else { return nil }
        return LogScrub.Position(
            partition: PartitionID(partition),
            chunk: Int(chunk),
            entry: LogIndex(entry)
        )
    }

    package func write(_ position: LogScrub.Position?) throws {
        let text = position.map { "\($0.partition.raw) \($0.chunk) \($0.entry.raw)\n" } ?? ""
        try replaceFile(Array(text.utf8), at: path)
    }
}
