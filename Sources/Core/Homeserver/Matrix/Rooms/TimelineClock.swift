package import Primitives
package import Projections

/// The server's own times for an event, which a sender cannot choose.
///
/// `receivedAt` orders the room list of sliding sync, and dates push notifications, email digests
/// and legal holds. `timelineTime` merges rooms in `/search` and `/notifications`, and locates sync
/// tokens. Display, retention and jumps to a date use the event's timestamp instead.
///
/// A message that was not backdated expires by the later of `timelineTime` and `logTime`, unless
/// that time is more than one lifetime ahead. A clock that was ahead therefore delays expiry by at
/// most two lifetimes. Clocks that are behind without a correcting majority can cause an early
/// expiry, by at most the time since the partition's last correct entry.
package struct Arrival: Hashable, Sendable {
    /// The time on the leader's clock when it accepted the event.
    package var receivedAt: WallTime
    /// A time that never decreases along the room's timeline, and is not before `receivedAt`.
    package var timelineTime: WallTime
    /// The time that the partition's log had reached, if the leader's clock was behind that time.
    package var logTime: WallTime?

    package init(receivedAt: WallTime, timelineTime: WallTime, logTime: WallTime? = nil) {
        self.receivedAt = receivedAt
        self.timelineTime = timelineTime
        self.logTime = logTime
    }

    /// Reads the times that follow the timestamp in a stored event, if its version has them.
    init?(version: UInt8, from reader: inout ByteReader) throws(DecodeError) {
        guard version == StoredEvent.versions.upperBound else { return nil }
        self.init(receivedAt: try reader.wallTime(), timelineTime: try reader.wallTime())
        let time = try reader.wallTime()
        logTime = time == .zero ? nil : time
    }
}

/// The clock of one room's timeline, which determines the `Arrival` of the next event.
///
/// Events need no arrival while their timestamps ascend, keep up with the log and are not
/// backdated. After the first exception, every event has one. A timeline thus consists of a part
/// that is sorted by timestamp, followed by a part that is indexed by timestamp.
package struct TimelineClock: Sendable {
    /// The lead of the log over the leader's clock that ordinary skew between nodes can explain.
    private static let skewMaxMilliseconds: UInt64 = 5_000

    private var last = WallTime.zero
    private var isSorted = true

    package init() {}

    /// Advances the clock to the room's newest event.
    package mutating func observe(_ event: StoredEvent) {
        last = event.arrival?.timelineTime ?? event.originServerTimestamp
        isSorted = event.arrival == nil
    }

    /// Returns the time that the next event has in the timeline if it is received at `time`.
    func timelineTime(for time: WallTime) -> WallTime {
        // Paging scans events with equal times, so the time advances while the clock is behind.
        time < last ? last.adding(milliseconds: 1) : time
    }

    /// Returns the arrival of the next event, whose timestamp must not be later than `receivedAt`.
    package func arrival(
        of event: StoredEvent,
        receivedAt: WallTime,
        logTime: WallTime? = nil
    ) -> Arrival? {
        let time = timelineTime(for: receivedAt)
        let isBehind = logTime ?? .zero > receivedAt.adding(milliseconds: Self.skewMaxMilliseconds)
        if isSorted, !isBehind, time == event.originServerTimestamp { return nil }
        return Arrival(
            receivedAt: receivedAt,
            timelineTime: time,
            logTime: isBehind ? logTime : nil
        )
    }
}

/// The parts of the timestamp index, which lists the events that have an `Arrival`.
package enum TimestampIndex: UInt8, CaseIterable, Sendable {
    /// The events that can expire before earlier events of their room.
    case messages = 0
    /// State events never expire, and a redaction must stay as long as its target.
    case stateAndRedactions = 1
}

extension StateKeys {
    fileprivate func timestamps(_ room: UInt64, _ part: TimestampIndex) -> KeyBuilder {
        key(.eventByTimestamp).u64(room).raw([part.rawValue])
    }

    /// Returns the key of an event in the timestamp index, or nil if the event has no arrival.
    func timestamp(
        of event: StoredEvent,
        _ room: UInt64,
        _ position: StreamPosition
    ) -> RowKey<BareRow>? {
        guard event.arrival != nil else { return nil }
        let isMessage = !event.isState && event.redacts == nil
        let part = timestamps(room, isMessage ? .messages : .stateAndRedactions)
        return RowKey(part.u64(event.originServerTimestamp.milliseconds).u64(position.raw))
    }
}

extension StateReader {
    /// Visits a part of the timestamp index, ordered by timestamp and position, until `body`
    /// returns false.
    package func events(
        of room: RoomRow,
        in part: TimestampIndex,
        during period: Range<WallTime>,
        reverse: Bool = false,
        _ body: (WallTime, StreamPosition) throws -> Bool
    ) throws {
        guard !period.isEmpty else { return }
        let prefix = keys.timestamps(room.number, part)
        try scan(
            RowPrefix<BareRow>(prefix),
            from: RowKey(prefix.u64(period.lowerBound.milliseconds)),
            to: RowKey(prefix.u64(period.upperBound.milliseconds)),
            reverse: reverse
        ) { key, _ in
            guard let time = key.u64(), let position = key.u64() else { return false }
            return try body(WallTime(milliseconds: time), StreamPosition(position))
        }
    }
}
