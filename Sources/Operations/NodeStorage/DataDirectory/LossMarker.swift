package import Primitives

/// The file that makes the next start run a recovery, after an accepted loss of log entries. It is
/// moved aside together with the old data.
package enum LossMarker {
    static let name = "loss-accepted"

    package static func path(in directory: String) -> String { "\(directory)/\(name)" }

    /// Returns the time up to which no entry was lost, or nil if there is no marker.
    package static func read(in directory: String) throws -> HybridTimestamp? {
        try TextFile.read(path(in: directory)).map {
            HybridTimestamp(UInt64($0.filter(\.isNumber)) ?? 0)
        }
    }

    /// Writes the marker. The time of an existing marker is kept if it is earlier.
    static func write(completeUntil time: HybridTimestamp, in directory: String) throws {
        let earliest = min(time, try read(in: directory) ?? time)
        try TextFile.write("\(earliest.raw)\n", to: path(in: directory))
    }
}
