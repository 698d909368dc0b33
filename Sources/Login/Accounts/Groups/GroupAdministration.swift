import AuditLog
import Commands
package import GatewayCore
package import Homeserver
package import MatrixModel
import Primitives
import Queries

/// The changes that give some users exactly the wanted local groups.
package struct GroupAssignment: Sendable {
    /// The names of the groups that do not exist yet.
    package var createdGroups: [String] = []
    package var added: [(user: UserID, group: String)] = []
    package var removed: [(user: UserID, group: String)] = []

    /// Creates an assignment that changes nothing.
    package init() {}
}

/// Administrative operations on groups. `GroupSync` applies their results to the rooms.
package struct GroupAdministration: Sendable {
    private static let auditEntriesPerCommand = 50

    let gateway: Gateway

    package init(_ gateway: Gateway) { self.gateway = gateway }

    /// Returns the names of a user's groups, including the built-in one.
    package func groupNames(of user: UserID) async throws -> [String] {
        try await gateway.reading.latestGroups().groups(of: user).map(\.name)
    }

    /// Returns the names of every user's groups, without the built-in one.
    package func groupNamesByUser() async throws -> [UserID: [String]] {
        let view = try await gateway.reading.latestGroups()
        var names: [UserID: [String]] = [:]
        for group in try view.groups() where group.source != .builtIn {
            for user in try view.members(of: group) { names[user, default: []].append(group.name) }
        }
        return names
    }

    /// Returns the members of a group in order, or throws `M_NOT_FOUND`.
    package func members(ofGroup name: String) async throws -> [UserID] {
        let view = try await gateway.reading.latestGroups()
        return try view.members(of: view.group(named: name))
    }

    /// Returns the groups that are linked to a room.
    package func links(to room: RoomID) async throws -> [(group: String, powerLevel: Int64)] {
        let view = try await gateway.reading.latestGroups()
        return try view.groups().flatMap { try view.links(of: $0) }.filter {
            $0.rooms.contains(room)
        }
        .map { (group: $0.group.name, powerLevel: Int64($0.row.powerLevel)) }
    }

    /// Returns whether any group is linked to a room.
    package func hasLinks() async throws -> Bool {
        let view = try await gateway.reading.latestGroups()
        return try view.groups().contains { try view.linkCount(of: $0) > 0 }
    }

    /// Returns the changes that give each listed user exactly the named local groups. The users and
    /// the groups need not exist yet.
    package func plan(assigning wanted: [UserID: [String]]) async throws -> GroupAssignment {
        var missing: [ByteString: (name: String, users: Set<UserID>)] = [:]
        for (user, names) in wanted.sorted(by: { $0.key < $1.key }) {
            for name in names {
                missing[UserGroupRow.key(ofName: name), default: (name, [])].users.insert(user)
            }
        }
        let view = try await gateway.reading.latestGroups()
        let groups = try view.groups()
        var plan = GroupAssignment()
        for group in groups where group.source == .local {
            let users =
                missing.removeValue(forKey: UserGroupRow.key(ofName: group.name))?.users ?? []
            let members = try view.members(of: group)
            for user in users.subtracting(members).sorted() {
                plan.added.append((user, group.name))
            }
            for user in members where wanted[user] != nil && !users.contains(user) {
                plan.removed.append((user, group.name))
            }
        }
        guard groups.count + missing.count <= ChangeGroups.groupsMax else {
            throw MatrixError.tooManyGroups
        }
        for (_, group) in missing.sorted(by: { $0.key < $1.key }) {
            plan.createdGroups.append(group.name)
            for user in group.users.sorted() { plan.added.append((user, group.name)) }
        }
        return plan
    }

    /// Creates the groups of an assignment and changes their members. The accounts must exist.
    package func apply(_ plan: GroupAssignment) async throws {
        let created = plan.createdGroups.map { name in
            UserGroupRow(
                id: UserGroupID(random: gateway.node.random(UserGroupID.randomCount)),
                name: name
            )
        }
        try await change(created.map(GroupChanged.group))
        let view = try await gateway.reading.latestGroups()
        for user in Set(plan.added.map(\.user)) {
            guard let account = try view.view.account(user), !account.isDeactivated,
                !account.isIntegration, !account.isBridged
            else {
                throw MatrixError.notFound(
                    "Cannot add \(user) to a group: the account does not exist, is deactivated or "
                        + "belongs to an integration. See `warbler user list`."
                )
            }
        }
        var ids: [ByteString: UserGroupID] = [:]
        for group in try view.groups() { ids[ByteString(group.name)] = group.id }
        // Additions come first, so that a user who moves keeps the rooms that both groups share.
        for (members, isMember) in [(plan.added, true), (plan.removed, false)] {
            let changes = try members.map { member -> GroupChanged in
                guard let id = ids[ByteString(member.group)] else { throw MatrixError.noSuchGroup }
                return .member(id, member.user, isMember: isMember)
            }
            try await change(changes)
            try await audit(members, as: isMember ? "group.join" : "group.leave")
        }
    }

    /// Commits changes to the control partition.
    package func change(_ changes: [GroupChanged]) async throws {
        try await gateway.commands.changeGroups(changes)
    }

    /// Writes one audit entry for each user, so that a search finds it and an erasure covers it.
    private func audit(_ members: [(user: UserID, group: String)], as action: String) async throws {
        let events = Dictionary(grouping: members, by: \.user).map { user, own -> AuditEvent in
            var event = AuditScope.event ?? AuditEvent(action)
            (event.action, event.subject) = (action, ByteString(user))
            event.personal = AuditDetail.split("groups", own.map(\.group).joined(separator: "; "))
            return event
        }
        for batch in events.batches(of: Self.auditEntriesPerCommand) {
            try await gateway.commands.record(batch)
        }
    }
}

extension CommandClient {
    fileprivate func changeGroups(_ changes: [GroupChanged]) async throws {
        for batch in changes.batches(of: ChangeGroups.changesMax) {
            try await perform(.changeGroups(ChangeGroups(batch)), in: .control)
        }
    }

    /// Removes a user from all groups, as part of an action that has its own audit entry.
    func removeFromGroups(_ user: UserID) async throws {
        let groups = try await reading.storedGroups(of: user)
        try await AuditScope.recording(nil) {
            try await changeGroups(groups.map { .member($0.id, user, isMember: false) })
        }
    }
}

extension Array {
    /// Returns consecutive parts of at most `size` elements.
    package func batches(of size: Int) -> [[Element]] {
        stride(from: 0, to: count, by: size).map { Array(self[$0...].prefix(size)) }
    }
}
