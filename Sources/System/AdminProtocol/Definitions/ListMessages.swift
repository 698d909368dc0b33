package import Homeserver
package import MatrixModel

/// The state of an account. If several cases apply, the last one counts.
package enum UserStatus: String, AdminChoice {
    case active
    case neverSignedIn = "never-signed-in"
    case suspended, expired, locked
    /// The account of the server or of an integration.
    case system
    case deactivated
}

/// The relation of an account to the organisation. Only `staff` belongs to the built-in group.
package enum UserKind: String, AdminChoice { case staff, external, other }

/// The value by which `user.list` sorts accounts.
package enum UserOrder: String, AdminChoice { case id, name, created, activity }

extension RoomKind: AdminChoice {}

/// The value by which `room.list` sorts rooms.
package enum RoomOrder: String, AdminChoice { case id, name, members, events, activity }

/// The arguments of `user.list`. An account must match all filters.
package struct UserListRequest: Codable, Sendable {
    package let withoutMFA: Bool
    /// Whether to list only the accounts whose factors were all stored on a stolen node.
    package var exposed: Bool?
    /// Text that the user ID or the display name must contain, or a complete email address.
    package var search: String?
    package var status: UserStatus?
    package var kind: UserKind?
    package var role: String?
    package var group: String?
    /// Selects the accounts that are older than this, and whose devices have been unused as long.
    package var inactiveDays: Int64?
    /// The order, which is `id` by default.
    package var sort: UserOrder?
    package var descending: Bool?
    /// The value of `next` in the previous result.
    package var after: String?
    /// The maximum number of accounts, from 1 to 1,000. The default is 100.
    package var limit: Int64?
    package init(withoutMFA: Bool = false, exposed: Bool? = nil, search: String? = nil) {
        (self.withoutMFA, self.exposed, self.search) = (withoutMFA, exposed, search)
    }
}

/// A room in the result of `user.show`. The details are nil while the node cannot read the room.
package struct JoinedRoom: Codable, Sendable {
    package let roomID: RoomID
    @Nullable package var name: String?
    @Nullable package var kind: RoomKind?
    package init(roomID: RoomID) { self.roomID = roomID }
}

/// A group in the result of `room.show`, with the power level that its members receive.
package struct RoomGroupSummary: Codable, Sendable {
    package let name: String
    package let powerLevel: Int64
    package init(name: String, powerLevel: Int64) {
        (self.name, self.powerLevel) = (name, powerLevel)
    }
}

/// The result of `pending.count`. A number is nil if the caller may not list its items.
package struct PendingCountResponse: Codable, Sendable {
    package var reports: Int64?
    package var approvals: Int64?
    package init() {}
}

/// The result of `rollout.status`. Only accounts with the role `user` count.
package struct RolloutResponse: Codable, Sendable {
    package var usersAdded = false
    package var groupsLinked = false
    package var usersSignedIn = false
    package init() {}
}
