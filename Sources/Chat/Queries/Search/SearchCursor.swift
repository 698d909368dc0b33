import Primitives

extension SearchPoint {
    /// The point below all events.
    static let zero = SearchPoint(time: .zero, partition: PartitionID(0), position: .zero)

    static func < (a: SearchPoint, b: SearchPoint) -> Bool {
        (a.time, a.partition, a.position) < (b.time, b.partition, b.position)
    }
}

/// The place of a hit in the `rank` order. A higher rank is returned first.
struct SearchRank: Comparable, Sendable {
    let score: Double
    let point: SearchPoint

    static func < (a: SearchRank, b: SearchRank) -> Bool { (a.score, a.point) < (b.score, b.point) }
}

/// The progress of a scan: it has examined all events at or above `point`.
struct SearchWatermark: Sendable {
    let point: SearchPoint
    /// The number of the room to which the position of `point` refers.
    let room: UInt64
}

/// The content of a `next_batch` token. It refers only to replicated rows, so it is valid on every
/// node, with or without an index. A forged token cannot widen what the reader may see.
///
/// - SeeAlso: `Specs/Formats/SearchToken.md`.
struct SearchCursor: Sendable {
    /// The hits from `start` down to `end`, of which earlier pages returned those with a rank of at
    /// least `lastReturned`.
    struct Window: Sendable {
        let end: SearchPoint
        let lastReturned: SearchRank
    }

    private static let version: UInt8 = 1
    private static let textBytesMax = 128

    /// All hits at or above this watermark have been returned.
    let start: SearchWatermark
    /// The number of hits at or above `start`.
    let hitCount: Int
    let window: Window?

    var text: String {
        var writer = ByteWriter()
        writer.u8(Self.version)
        start.point.encode(into: &writer)
        writer.u64(start.room)
        writer.u32(UInt32(clamping: hitCount))
        if let window {
            window.end.encode(into: &writer)
            writer.u64(window.lastReturned.score.bitPattern)
            window.lastReturned.point.encode(into: &writer)
        }
        return Base64.encode(writer.bytes, urlSafe: true)
    }
}

extension SearchCursor {
    /// Parses a token. Returns nil if it is malformed.
    init?(_ text: String) {
        guard text.utf8.count <= Self.textBytesMax, let bytes = Base64.decode(text, urlSafe: true)
        else { return nil }
        var reader = ByteReader(bytes)
        do throws(DecodeError) {
            guard try reader.u8() == Self.version else { return nil }
            let point = try SearchPoint(from: &reader)
            let start = SearchWatermark(point: point, room: try reader.u64())
            let hitCount = Int(try reader.u32())
            var window: Window?
            if !reader.isAtEnd {
                let end = try SearchPoint(from: &reader)
                let score = Double(bitPattern: try reader.u64())
                let rank = SearchRank(score: score, point: try SearchPoint(from: &reader))
                guard score.isFinite else { return nil }
                window = Window(end: end, lastReturned: rank)
            }
            try reader.expectEnd()
            self.init(start: start, hitCount: hitCount, window: window)
        } catch {
            return nil
        }
    }
}
