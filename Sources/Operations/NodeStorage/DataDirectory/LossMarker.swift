package import Primitives

/// The file that makes the next start run a recovery, after an accepted loss of log entries. It is
/// moved aside together with the old data.
///
/// See `Specs/Formats/DataDirectory.md`.
package struct LossMarker {
    static let name = "loss-accepted"
    private static let keepSessionsWord: Substring = "keep-sessions"

    /// The time up to which no entry was lost.
    package var completeUntil: HybridTimestamp
    /// Whether the administrator vouches that the lost entries contained no revocation.
    package let keepsSessions: Bool

    package static func path(in directory: String) -> String { "\(directory)/\(name)" }

    /// Returns the marker, or nil if there is none. A malformed marker keeps no sessions.
    package static func read(in directory: String) throws -> LossMarker? {
        guard let text = try TextFile.read(path(in: directory)) else { return nil }
        let words = text.split(whereSeparator: \.isWhitespace)
        return LossMarker(
            completeUntil: HybridTimestamp(words.first.flatMap { UInt64($0) } ?? 0),
            keepsSessions: words.dropFirst() == [keepSessionsWord]
        )
    }

    func write(in directory: String) throws {
        let option = keepsSessions ? " \(Self.keepSessionsWord)" : ""
        try TextFile.write("\(completeUntil.raw)\(option)\n", to: Self.path(in: directory))
    }
}
