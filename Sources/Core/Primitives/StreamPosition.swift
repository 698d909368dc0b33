/// The position of an event in its partition: the log index × 1,024, plus the event's ordinal in
/// the entry. Positions increase along each room's timeline.
package struct StreamPosition: Hashable, Comparable, Sendable, CustomStringConvertible {
    package static let eventsPerEntryMax = 1_024
    package let raw: UInt64
    package init(_ raw: UInt64) { self.raw = raw }
    package init(_ index: LogIndex, _ ordinal: Int) {
        precondition(ordinal < Self.eventsPerEntryMax, "the log entry has more than 1,024 events")
        raw = index.raw << 10 | UInt64(ordinal)
    }
    package static let zero = StreamPosition(0)
    package static let end = StreamPosition(.max)
    package var index: LogIndex { LogIndex(raw >> 10) }
    package var next: StreamPosition { StreamPosition(raw + 1) }
    /// The position after every event of entries up to and including `index`.
    package static func after(_ index: LogIndex) -> StreamPosition {
        StreamPosition((index.raw + 1) << 10)
    }
    package static func < (a: StreamPosition, b: StreamPosition) -> Bool { a.raw < b.raw }
    package var description: String { String(raw) }
}
