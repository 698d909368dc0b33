package import MatrixModel
package import Primitives
package import Projections

/// A planner that finds the rooms with expired messages. It only reads rows, which may be stale,
/// because the leader validates each command again.
package struct ExpiryPlanner: Sendable {
    private let policy: RetentionPolicy
    private let now: WallTime
    private let delayMilliseconds: UInt64
    private let audit: StateReader?

    /// Creates a planner.
    ///
    /// - Parameter now: A time at or before the moment at which `policy` was read. A delayed
    ///   command then deletes only messages that expired while the policy was in force.
    /// - Parameter delayMilliseconds: The time after which a room's shorter lifetime takes effect.
    /// - Parameter audit: The rows of the audit partition. If they are given, a message expires
    ///   only when the cluster's uptime confirms its age.
    package init(
        policy: RetentionPolicy,
        now: WallTime,
        delayMilliseconds: UInt64,
        audit: StateReader? = nil
    ) {
        self.policy = policy
        self.now = now
        self.delayMilliseconds = delayMilliseconds
        self.audit = audit
    }

    /// Returns one command for each room of a partition that has expired events.
    package func commands(in rows: StateReader) throws -> [ExpireEvents] {
        guard policy != RetentionPolicy() else { return [] }
        return try rows.named(rows.keys.rooms, as: RoomID.self).compactMap {
            try command(for: $0.name, $0.row, in: rows)
        }
    }

    /// Returns the next command for a room, or nil if the room has no expired events.
    package func command(for roomID: RoomID, in rows: StateReader) throws -> ExpireEvents? {
        try rows.room(roomID).flatMap { try command(for: roomID, $0, in: rows) }
    }

    private func command(
        for roomID: RoomID,
        _ room: RoomRow,
        in rows: StateReader
    ) throws -> ExpireEvents? {
        let current = try rows.state(RoomRetention.type, in: room)
        let start = now.subtracting(milliseconds: delayMilliseconds)
        guard let lifetime = policy.lifetime(under: current?.event),
            try rows.legalHold(on: roomID) == nil,
            let longest = try rows.longestLifetime(
                of: room,
                upTo: current,
                since: start,
                under: policy
            )
        else { return nil }
        var cutoff = now.subtracting(milliseconds: longest)
        if let audit { cutoff = min(cutoff, try audit.uptimeCutoff(milliseconds: longest)) }
        var isDue = false
        try rows.events(of: room, before: cutoff, lifetime: lifetime) { _, _, _ in
            isDue = true
            return false
        }
        guard isDue else { return nil }
        return ExpireEvents(roomID: roomID, policy: policy, lifetime: lifetime, cutoff: cutoff)
    }

    /// Returns the number and the stored size of the messages that `command` and its successors
    /// would delete.
    package static func measure(
        _ command: ExpireEvents,
        in rows: StateReader
    ) throws -> (messages: Int, bytes: Int) {
        var (messages, bytes) = (0, 0)
        guard let room = try rows.room(command.roomID) else { return (0, 0) }
        try rows.events(of: room, before: command.cutoff, lifetime: command.lifetime) {
            _,
            isState,
            byteCount in
            if !isState { (messages, bytes) = (messages + 1, bytes + byteCount) }
            return true
        }
        return (messages, bytes)
    }
}

extension StateReader {
    /// Visits the events with a timestamp before `cutoff` that expiry has not passed yet, until
    /// `body` returns false: first those that start the timeline, then the messages that follow a
    /// newer event.
    ///
    /// - Parameter lifetime: The room's lifetime in milliseconds.
    /// - Returns: The position before which all events have been visited or passed.
    @discardableResult
    func events(
        of room: RoomRow,
        before cutoff: WallTime,
        lifetime: UInt64,
        _ body: (_ position: StreamPosition, _ isState: Bool, _ byteCount: Int) -> Bool
    ) throws -> StreamPosition {
        guard let head = try head(room) else { return .zero }
        // An event that arrived "before" its predecessor or the log may have been stamped by a
        // clock that was behind. It expires by their time, unless that is too far in the future.
        let plausible =
            cutoff...cutoff.adding(milliseconds: lifetime).adding(milliseconds: lifetime)
        func mustWait(_ event: StoredEvent) -> Bool {
            guard let arrival = event.arrival, event.originServerTimestamp >= arrival.receivedAt
            else { return false }
            return plausible.contains(arrival.timelineTime)
                || arrival.logTime.map(plausible.contains) == true
        }
        var (end, continues) = (head.expiredEnd, true)
        try scan(keys.timeline(room.number), from: keys.timeline(room.number, end)) { key, value in
            guard let position = key.u64(), let event = TimelineRow.event(in: value),
                let header = EventHeaderView(event), let time = header.timestamp, time < cutoff,
                try !header.hasArrival || !mustWait(StoredEvent(Array(event)[...]))
            else { return false }
            end = StreamPosition(position).next
            continues = body(StreamPosition(position), header.isState, value.count)
            return continues
        }
        // A scan is slow where rows were just deleted, so that period comes last.
        let previous = try self[keys.earlyExpiry(room.number, head.lastEarlyExpiry)]
        let start = min(cutoff, previous?.reached ?? .zero)
        for period in [start..<cutoff, .zero..<start] where continues {
            try events(of: room, in: .messages, during: period) { time, position in
                if position >= end, let message = try event(at: position, in: room),
                    !mustWait(message.event)
                {
                    continues = body(position, false, message.event.sizeHint)
                }
                return continues
            }
        }
        return end
    }
}
