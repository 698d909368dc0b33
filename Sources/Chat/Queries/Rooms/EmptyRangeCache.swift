import ChangeFeeds
import MatrixModel
import Primitives
import Projections
import Synchronization

/// A cache of the ranges of a room in which a filtered scan found no hit. Later scans skip them.
///
/// Only a redaction or expiry changes past events, and either invalidates the room's ranges. The
/// ranges derive from plaintext, so the cache must be emptied when keys are destroyed.
final class EmptyRangeCache: Sendable {
    /// What a scan looks for.
    enum Subject: Hashable {
        /// Events whose content has a URL.
        case files
        /// Threads in which the user took part, at the position of their latest event.
        case threads(UserID)
        /// Events that highlight under one version of the user's notification preferences.
        case highlights(UserID, preferences: LogIndex)
    }

    fileprivate struct Key: Hashable {
        let roomID: RoomID
        let subject: Subject
        let redaction: LogIndex
        let epoch: UInt64
    }

    fileprivate struct Entry {
        var ranges = RangeSet<StreamPosition>()
        var context: [UInt64] = []
    }

    private static let bytesMax = 8 << 20
    /// The number of ranges in an entry. The newest ones are retained.
    private static let rangesMax = 256

    private let entries = Mutex(CostBoundedCache<Key, Entry>(max: bytesMax))
    private let epoch = Atomic<UInt64>(0)

    /// Returns the known ranges of a room without reading a row. Returns nil if the view and the
    /// change feed may disagree about the room's last redaction.
    func ranges(without subject: Subject, in roomID: RoomID, _ view: ReadView) -> EmptyRanges? {
        let partition = view.store.map.partition(of: roomID)
        guard !view.store.withheld.contains(partition) else { return nil }
        let applied = view.applied(partition)
        guard
            let changes = view.service.feed.changeIndexes(of: roomID, in: partition, asOf: applied),
            changes.lastRedaction <= applied
        else { return nil }
        let key = Key(
            roomID: roomID,
            subject: subject,
            redaction: changes.lastRedaction,
            epoch: epoch.load(ordering: .sequentiallyConsistent)
        )
        guard !view.predatesReplacement else { return nil }
        return EmptyRanges(
            key: key,
            entry: entries.withLock { $0.find(key) } ?? Entry(),
            viewEnd: .after(applied),
            roomEnd: .after(changes.lastEvent)
        )
    }

    func keep(_ found: EmptyRanges?) {
        guard let found, !found.entry.ranges.isEmpty else { return }
        var entry = found.entry
        entry.ranges = RangeSet(entry.ranges.ranges.suffix(Self.rangesMax))
        let cost = 384 + 32 * entry.ranges.ranges.count
        entries.withLock {
            guard found.key.epoch == epoch.load(ordering: .sequentiallyConsistent) else { return }
            $0.keep(entry, found.key, cost: cost)
        }
    }

    func removeAll() {
        epoch.add(1, ordering: .sequentiallyConsistent)
        entries.withLock { $0.removeAll() }
    }
}

/// One request's copy of the ranges of a room that have no hit.
struct EmptyRanges {
    fileprivate let key: EmptyRangeCache.Key
    fileprivate var entry: EmptyRangeCache.Entry
    fileprivate let viewEnd: StreamPosition
    fileprivate let roomEnd: StreamPosition

    /// Whether the room has no hit at all, up to its latest event.
    var coversRoom: Bool {
        entry.ranges.ranges.first.map { $0.lowerBound == .zero && $0.upperBound >= roomEnd }
            ?? false
    }

    /// Discards the ranges unless they were found with the same `context`, which identifies the
    /// room state on which a hit depends.
    mutating func require(context: [UInt64]) {
        if entry.context != context { entry = EmptyRangeCache.Entry(context: context) }
    }

    /// Records that there is no hit with `lower ≤ position < upper`.
    mutating func insert(from lower: StreamPosition, to upper: StreamPosition) {
        let upper = min(upper, viewEnd)
        if lower < upper { entry.ranges.insert(contentsOf: lower..<upper) }
    }

    fileprivate func gaps(in range: Range<StreamPosition>) -> [Range<StreamPosition>] {
        Array(RangeSet(range).subtracting(entry.ranges).ranges)
    }
}

extension EmptyRanges? {
    /// Returns the parts of a range that may contain a hit, in the order of a scan.
    func gaps(
        from lower: StreamPosition,
        to upper: StreamPosition,
        reverse: Bool
    ) -> [Range<StreamPosition>] {
        guard lower < upper else { return [] }
        let gaps = self?.gaps(in: lower..<upper) ?? [lower..<upper]
        return reverse ? gaps.reversed() : gaps
    }

    /// Scans the parts of a range that may contain a hit, and records those that contain none.
    ///
    /// - Parameter body: Scans one part and reports each row that it examines, in order. It returns
    ///   false if it stopped before the end of the part.
    /// - Returns: False if `body` stopped.
    @discardableResult
    mutating func scan(
        from lower: StreamPosition,
        to upper: StreamPosition,
        reverse: Bool,
        _ body: (Range<StreamPosition>, _ report: (StreamPosition, _ isHit: Bool) -> Void) throws ->
            Bool
    ) rethrows -> Bool {
        for gap in gaps(from: lower, to: upper, reverse: reverse) {
            var rest = gap
            let isComplete = try body(gap) { position, isHit in
                if reverse {
                    self?.insert(from: isHit ? position.next : position, to: rest.upperBound)
                    rest = rest.lowerBound..<position
                } else {
                    self?.insert(from: rest.lowerBound, to: isHit ? position : position.next)
                    rest = position.next..<rest.upperBound
                }
            }
            guard isComplete else { return false }
            self?.insert(from: rest.lowerBound, to: rest.upperBound)
        }
        return true
    }
}
