import ChangeFeeds
package import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
package import Projections

/// A link between a group and a room.
package struct GroupLink: Sendable {
    /// Whether a link adds members, and otherwise the reason. Every link still removes members.
    package enum State: String, Sendable {
        case active, archived
        /// The room is private, but the link was made for a public room or paused by a restore.
        case paused
        /// The room is erased, out of service or in the middle of an upgrade.
        case unavailable
    }

    package let group: UserGroupRow
    package let row: GroupLinkRow
    /// The linked room, followed by the rooms that upgrades have made of it.
    package let rooms: [RoomID]

    /// The room to which the link adds members.
    package var roomID: RoomID { rooms[rooms.count - 1] }
}

/// A view of the groups, their members and their links.
package struct GroupView: Sendable {
    /// The underlying view.
    package let view: ReadView

    /// The rows of the control partition.
    package var control: StateReader { view.reader(.control) }

    /// Returns the built-in group, and then the other groups sorted by name.
    package func groups() throws -> [UserGroupRow] { try control.userGroups() }

    /// Returns the groups of a source by their external IDs.
    package func groups(from source: UserGroupRow.Source) throws -> [ByteString: UserGroupRow] {
        let own = try groups().filter { $0.source == source }
        return Dictionary(own.map { (ByteString($0.externalID), $0) }) { first, _ in first }
    }

    /// Returns a group, or throws `M_NOT_FOUND`.
    package func group(named name: String) throws -> UserGroupRow {
        let key = UserGroupRow.key(ofName: name)
        guard let found = try groups().first(where: { UserGroupRow.key(ofName: $0.name) == key })
        else { throw MatrixError.noSuchGroup }
        return found
    }

    /// Returns the groups of a user. A deactivated user keeps all groups except the built-in one.
    package func groups(of user: UserID, among: [UserGroupRow]? = nil) throws -> [UserGroupRow] {
        try (among ?? groups()).filter { group in
            guard group.source == .builtIn else { return try control.isMember(user, of: group.id) }
            guard let account = try view.home(of: user).account(user) else { return false }
            return try Self.isStaff(
                account.kind,
                account.isDeactivated,
                role: control.roleRow(of: user).role
            )
        }
    }

    /// Returns the members of a group in order.
    package func members(of group: UserGroupRow) throws -> [UserID] {
        guard group.source == .builtIn else { return try control.groupMembers(group.id) }
        let roles = try control.assignedRoles()
        return try users { Self.isStaff($1.kind, $1.isDeactivated, role: roles[$0]) }.sorted()
    }

    static func isStaff(_ kind: AccountKind, _ isDeactivated: Bool, role: Role?) -> Bool {
        kind == .staff && !isDeactivated && role != .bot
    }

    /// Throws if a partition is out of service, because its accounts must not count as gone.
    func users(where isWanted: (UserID, AccountRow) -> Bool) throws -> [UserID] {
        var found: [UserID] = []
        for partition in view.store.accountPartitions {
            try view.reader(partition).accounts { user, account in
                if isWanted(user, account) { found.append(user) }
                return true
            }
        }
        return found
    }

    /// Returns the number of accounts that are neither locked nor deactivated, up to about `limit`.
    package func activeUserCount(upTo limit: Int) throws -> Int {
        var count = 0
        for partition in view.served {
            try view.reader(partition).accounts { _, account in
                if !account.isDeactivated, account.locks.isEmpty, !account.isBridged { count += 1 }
                return count < limit
            }
        }
        return count
    }

    /// Returns the number of a group's links.
    package func linkCount(of group: UserGroupRow) throws -> Int {
        try control.groupLinks(group.id).count
    }

    /// Returns the links to a room.
    package func links(to room: RoomID) throws -> [GroupLink] {
        try groups().flatMap { try links(of: $0) }.filter { $0.rooms.contains(room) }
    }

    /// Returns the links of a group.
    package func links(of group: UserGroupRow) throws -> [GroupLink] {
        try control.groupLinks(group.id).map { room, row in
            GroupLink(group: group, row: row, rooms: try view.upgradeChain(from: room))
        }
    }

    func isServed(_ room: RoomID) -> Bool {
        !view.store.withheld.contains(view.store.map.partition(of: room))
    }

    /// Returns whether a link adds members now.
    package func state(of link: GroupLink) throws -> GroupLink.State {
        // An upgrade sets the join rules after it has copied the bans.
        guard isServed(link.roomID), let room = try view.room(link.roomID),
            case .found = view.decryptor.key(room.keyID),
            try room.stateEventID("m.room.join_rules") != nil
        else { return .unavailable }
        if try room.isArchived() { return .archived }
        if try room.joinRules().rule == .public { return .active }
        return link.row.opensPrivateRoom ? .active : .paused
    }
}

extension ReadService {
    /// Returns a view that contains all acknowledged changes of groups and of reachable accounts.
    ///
    /// - Parameter consistency: By default, the control partition is read linearizably.
    package func latestGroups(_ consistency: ReadConsistency? = nil) async throws -> GroupView {
        _ = try await latest(in: [.control], consistency ?? .linearizable)
        return GroupView(view: try await latestOfAccounts(consistency))
    }

    /// Returns a view in which only the control partition is current.
    package func latestStoredGroups() async throws -> GroupView {
        GroupView(view: try await latest(in: PartitionID.control))
    }

    /// Returns a view of the local replicas, which may be out of date.
    package func localGroups() -> GroupView { GroupView(view: view()) }

    /// Returns the stored groups of a user. It depends only on the control partition.
    package func storedGroups(of user: UserID) async throws -> [UserGroupRow] {
        let rows = try await latest(in: PartitionID.control).reader(.control)
        return try rows.userGroups().filter { try rows.isMember(user, of: $0.id) }
    }

    /// Calls `body` when a new `MembershipPlan` may have steps. It must not block.
    package func whenGroupsChange(_ body: @escaping @Sendable (Change) -> Void) {
        feed.observe { change in
            switch change {
            case .groups, .deactivated, .role, .partitionReplaced, .profile, .linkedRoom:
                body(change)
            default: break
            }
        }
    }
}
