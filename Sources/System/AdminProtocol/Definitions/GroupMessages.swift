package import MatrixModel

// The arguments and results of the group commands. The argument `group` is the name of a group.

/// The arguments of `group.create` and `group.delete`.
package struct GroupRequest: Codable, Sendable {
    package var group: String

    package init(group: String) { self.group = group }
}

/// The arguments of `group.show`.
package struct GroupShowRequest: Codable, Sendable {
    package var group: String
    /// The value of `next` in the previous result.
    package var after: String?
    /// The maximum number of members, from 1 to 1,000. The default is 100.
    package var limit: Int64?

    package init(group: String, after: String? = nil, limit: Int64? = nil) {
        (self.group, self.after, self.limit) = (group, after, limit)
    }
}

/// The arguments of `group.rename`.
package struct GroupRenameRequest: Codable, Sendable {
    package var group: String
    package var to: String

    package init(group: String, to: String) { (self.group, self.to) = (group, to) }
}

/// The arguments of `group.add` and `group.remove`.
package struct GroupMembersRequest: Codable, Sendable {
    package var group: String
    /// From 1 to 1,000 user names or user IDs.
    package var users: [String]

    package init(group: String, users: [String]) { (self.group, self.users) = (group, users) }
}

/// The arguments of `group.link` and `group.preview`.
package struct GroupLinkRequest: Codable, Sendable {
    package var group: String
    /// A room ID or an alias.
    package var roomID: String
    /// The power level of the members, from 0 to 100. The default is 0.
    package var powerLevel: Int64?
    /// Whether the group also manages those of its members who are already in the room.
    package var adopt: Bool?

    package init(group: String, roomID: String, powerLevel: Int64?, adopt: Bool?) {
        (self.group, self.roomID, self.powerLevel, self.adopt) = (group, roomID, powerLevel, adopt)
    }
}

/// The arguments of `group.unlink`.
package struct GroupUnlinkRequest: Codable, Sendable {
    package var group: String
    /// A room ID or an alias.
    package var roomID: String

    package init(group: String, roomID: String) { (self.group, self.roomID) = (group, roomID) }
}

/// The arguments of `group.confirm`.
package struct GroupConfirmRequest: Codable, Sendable {
    /// The length of both lists in `group.status`. The command fails if more are waiting.
    package var count: Int64

    package init(count: Int64) { self.count = count }
}

/// A group with the numbers of its members and rooms. `source` is `local`, `built-in`, `ldap`,
/// `oidc` or `scim`.
package struct GroupSummary: Codable, Sendable {
    package let name: String
    package let source: String
    package let members: Int64
    package let rooms: Int64
    package let id: String

    package init(name: String, source: String, members: Int64, rooms: Int64, id: String) {
        (self.name, self.source, self.id) = (name, source, id)
        (self.members, self.rooms) = (members, rooms)
    }
}

/// The result of `group.list`.
package struct GroupListResponse: Codable, Sendable {
    package let groups: [GroupSummary]
    /// The number of users whose removal from rooms or lock waits for `group.confirm`.
    package let heldRemovals: Int64

    package init(groups: [GroupSummary], heldRemovals: Int64) {
        (self.groups, self.heldRemovals) = (groups, heldRemovals)
    }
}

/// A room that is linked to a group.
package struct GroupLinkSummary: Codable, Sendable {
    package let roomID: RoomID
    /// The name of the room, if the caller may list rooms.
    @Nullable package var name: String?
    package let powerLevel: Int64
    package let adopt: Bool
    /// `active`, `archived`, `paused` or `unavailable`.
    package let state: String

    package init(roomID: RoomID, powerLevel: Int64, adopt: Bool, state: String) {
        (self.roomID, self.powerLevel, self.adopt, self.state) = (roomID, powerLevel, adopt, state)
    }
}

/// The result of `group.show`, with one page of members in the order of their user IDs.
package struct GroupResponse: Codable, Sendable {
    @Flattened package var summary: GroupSummary
    package var links: [GroupLinkSummary] = []
    package var users: [String] = []
    /// The value of `after` for the next page of members, or nil if this page is the last.
    package var next: String?

    package init(summary: GroupSummary) { self.summary = summary }
}

/// The result of a command that changes a group.
package struct GroupChangeResponse: Codable, Sendable {
    package let group: String
    /// The number of users whose removal from rooms waits for `group.confirm`, if there are any.
    package let heldRemovals: Int64?

    package init(group: String, heldRemovals: Int64? = nil) {
        (self.group, self.heldRemovals) = (group, heldRemovals)
    }
}

/// The result of `group.preview`: the users whom a link affects.
package struct GroupPreviewResponse: Codable, Sendable {
    package let roomID: RoomID
    package var added: [String] = []
    /// The members of the room who will leave it when they leave the group.
    package var adopted: [String] = []
    /// The other members of the room.
    package var unchanged: [String] = []
    package var banned: [String] = []
    /// The restricted rooms that the members can then join.
    package var alsoOpens: [String] = []

    package init(roomID: RoomID) { self.roomID = roomID }
}

/// The result of `group.status`, `group.confirm` and `group.discard`.
package struct GroupStatusResponse: Codable, Sendable {
    /// The number of memberships that the membership job has yet to change.
    package let pendingChanges: Int64
    /// The users whose removal from rooms waits for `group.confirm`.
    package let heldUsers: [String]
    /// The users whose lock by LDAP or SCIM waits for `group.confirm`.
    package let heldLocks: [String]

    /// The value of `count` that confirms both lists.
    package var heldCount: Int64 { Int64(heldUsers.count + heldLocks.count) }

    package init(pendingChanges: Int64, heldUsers: [String], heldLocks: [String]) {
        (self.pendingChanges, self.heldUsers) = (pendingChanges, heldUsers)
        self.heldLocks = heldLocks
    }
}
