/// The changes that wake a waiter. Each scope includes the previous ones.
package enum FeedScope: Sendable, Comparable {
    /// Changes to the account, to-device messages and changes that affect `device_lists`.
    case account
    /// Also the events, receipts and typing of the user's rooms.
    case rooms
    /// Also presence.
    case all
}

/// The serial number of the last change in each scope.
struct ScopeSerials: Sendable {
    private var account: UInt64 = 0
    private var rooms: UInt64 = 0
    private var all: UInt64 = 0

    subscript(scope: FeedScope) -> UInt64 {
        switch scope {
        case .account: account
        case .rooms: rooms
        case .all: all
        }
    }

    /// Records a change in `scope` and in all wider scopes.
    mutating func record(_ serial: UInt64, in scope: FeedScope) {
        if scope == .account { account = max(account, serial) }
        if scope != .all { rooms = max(rooms, serial) }
        all = max(all, serial)
    }
}
