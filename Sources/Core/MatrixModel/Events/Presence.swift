/// A user's presence state (Client-Server API, "Presence"). A more active state compares as
/// greater.
package enum Presence: UInt8, Hashable, Comparable, Sendable, CaseIterable {
    case offline = 0
    /// The user is connected but idle.
    case unavailable = 1
    case online = 2

    /// Parses the name used in requests and events. Returns nil for an unknown name.
    package init?(_ name: String) {
        guard let known = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = known
    }

    package var name: String {
        switch self {
        case .offline: "offline"
        case .unavailable: "unavailable"
        case .online: "online"
        }
    }

    package static func < (a: Presence, b: Presence) -> Bool { a.rawValue < b.rawValue }
}

/// A device's position in the presence updates of one node's in-memory presence table. It is never
/// written to the log, and other nodes use only its timestamp.
package struct PresenceCursor: Hashable, Sendable {
    /// The ID of the presence table that issued the cursor.
    package let tableID: UInt32
    /// The time in milliseconds since 1970, possibly slightly later than the real time.
    package let timestamp: UInt64
    package init(tableID: UInt32, timestamp: UInt64) {
        self.tableID = tableID
        self.timestamp = timestamp
    }
}
