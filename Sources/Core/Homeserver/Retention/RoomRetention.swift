import MatrixModel
import MatrixRules
import Primitives
import Projections

/// The rules for a room's `m.room.retention` event, which can delete all members' messages.
enum RoomRetention {
    static let type: ByteString = "m.room.retention"
    static let slot = StateSlot("m.room.retention")
    /// The number of recent changes that expiry examines for one room.
    fileprivate static let changesMax = 100

    /// Returns the `max_lifetime` of an event's content in milliseconds, or nil if it has none.
    static func requestedLifetime(in content: [UInt8]?) -> UInt64? {
        let root = content.flatMap { try? JSONDocument(parsing: $0).root }
        return root?["max_lifetime"]?.integer.flatMap(UInt64.init(exactly:))
    }

    /// Returns whether a user may replace the event. The head must have `slot` loaded.
    ///
    /// A room's leader does not know the server's default, so any change to or from the default
    /// counts as shortening.
    static func permits(_ user: UserID, toSet content: [UInt8], in head: RoomHead) -> Bool {
        if let level = head.power?.level(of: user), level >= 100 { return true }
        guard let old = requestedLifetime(in: head.event(at: slot)?.clear),
            let new = requestedLifetime(in: content)
        else { return false }
        return new >= old
    }
}

extension EventIntent {
    /// Whether the event sets the lifetime of a room's messages.
    var setsRetention: Bool { stateKey == "" && type == RoomRetention.type }
}

extension StateReader {
    /// Returns the longest lifetime that a room has chosen at any time since `start`.
    ///
    /// - Parameter current: The room's current `m.room.retention` event.
    /// - Returns: The lifetime in milliseconds, or nil for ever.
    func longestLifetime(
        of room: RoomRow,
        upTo current: PlacedEvent?,
        since start: WallTime,
        under policy: RetentionPolicy
    ) throws -> UInt64? {
        var lifetimes = [policy.lifetime(under: current?.event)]
        var change = current
        while let newer = change, newer.event.originServerTimestamp > start,
            try newer.position.index != state("m.room.create", in: room)?.position.index
        {
            let before = StreamPosition(newer.position.raw - 1)
            change = try state(RoomRetention.type, "", in: room, at: before)
                .flatMap { try event(at: $0.position, in: room) }
            guard change?.event.redactedBy == nil, lifetimes.count < RoomRetention.changesMax else {
                // The earlier values are unknown, so assume the longest possible one.
                lifetimes += [policy.defaultLifetime, policy.lifetime(requested: UInt64.max)]
                break
            }
            lifetimes.append(policy.lifetime(under: change?.event))
        }
        return lifetimes.contains(nil) ? nil : lifetimes.compactMap { $0 }.max()
    }
}
