import Glibc
import KeyValue

/// A marker file next to the log that records that a running node found a corrupt table.
///
/// RocksDB cannot continue in that case, because the same compaction would fail after every start.
/// The next start therefore reads all tables and omits the corrupt data.
struct CorruptionMarker: Sendable {
    let path: String

    init(ofLogAt log: String) { path = log + "-suspect" }

    /// The recorded error message, or nil if there is no marker.
    var reason: String? {
        guard let file = fopen(path, "r") else { return nil }
        defer { fclose(file) }
        var text = [UInt8](repeating: 0, count: 1_024)
        let count = fread(&text, 1, text.count, file)
        return String(decoding: text[..<count], as: UTF8.self)
    }

    /// Creates the marker. Errors are ignored because the process is about to exit, and the next
    /// run will detect the corruption again.
    func write(_ reason: String) {
        // Exclusive creation does not follow a planted link.
        remove()
        guard let file = fopen(path, "wx") else { return }
        fputs(reason, file)
        fflush(file)
        fsync(fileno(file))
        fclose(file)
    }

    func remove() { unlink(path) }
}
