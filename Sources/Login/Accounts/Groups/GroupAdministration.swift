import AuditLog
import Commands
package import GatewayCore
package import Homeserver
package import MatrixModel
import Primitives
import Projections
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

/// The membership of a user in a group.
typealias GroupMember = (user: UserID, group: UserGroupRow)

/// Administrative operations on groups. `GroupSync` applies their results to the rooms.
package struct GroupAdministration: Sendable {
    private static let auditEntriesPerCommand = 50

    let gateway: Gateway

    package init(_ gateway: Gateway) { self.gateway = gateway }

    /// Returns the names of a user's groups, including the built-in one.
    package func groupNames(of user: UserID) async throws -> [String] {
        try await gateway.reading.latestGroups(.confirmedIfReachable).groups(of: user).map(\.name)
    }

    /// Returns whether any group is linked to a room.
    package func hasLinks() async throws -> Bool {
        let view = try await gateway.reading.latestGroups()
        return try view.groups().contains { try view.linkCount(of: $0) > 0 }
    }

    /// Returns the changes that give each listed user exactly the named local groups. The users and
    /// the groups need not exist yet. The names of other sources' groups are ignored.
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
        for group in groups where group.source != .builtIn {
            let users =
                missing.removeValue(forKey: UserGroupRow.key(ofName: group.name))?.users ?? []
            guard group.source == .local else { continue }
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
        var groups: [ByteString: UserGroupRow] = [:]
        for group in try view.groups() where group.source == .local {
            groups[ByteString(group.name)] = group
        }
        func resolve(_ member: (user: UserID, group: String)) throws -> GroupMember {
            guard let group = groups[ByteString(member.group)] else {
                throw MatrixError.noSuchGroup
            }
            return (member.user, group)
        }
        try checkAccounts(plan.added.map(\.user), in: view)
        try await commit(adding: plan.added.map(resolve), removing: plan.removed.map(resolve))
    }

    /// Creates an empty group. Throws `M_USER_IN_USE` if a group of any source has the name.
    @discardableResult
    package func create(
        named name: String,
        source: UserGroupRow.Source,
        externalID: String = ""
    ) async throws -> UserGroupRow {
        let id = UserGroupID(random: gateway.node.random(UserGroupID.randomCount))
        let row = UserGroupRow(id: id, name: name, source: source, externalID: externalID)
        try await change([.group(row)])
        return row
    }

    /// Adds and removes members of a group. The caller must act for the group's source.
    package func changeMembers(
        of group: UserGroupRow,
        adding: [UserID],
        removing: [UserID]
    ) async throws {
        let view = try await gateway.reading.latestGroups()
        let added = try Set(adding).sorted().filter { try !view.control.isMember($0, of: group.id) }
        let removed = try Set(removing).sorted().filter {
            try view.control.isMember($0, of: group.id)
        }
        try checkAccounts(added, in: view)
        try await commit(adding: added.map { ($0, group) }, removing: removed.map { ($0, group) })
    }

    private func checkAccounts(_ users: [UserID], in view: GroupView) throws {
        for user in Set(users) {
            guard let account = try view.view.account(user), !account.isDeactivated,
                !account.isIntegration, !account.isBridged
            else {
                throw MatrixError.notFound(
                    "Cannot add \(user) to a group: the account does not exist, is deactivated or "
                        + "belongs to an integration. See `warbler user list`."
                )
            }
        }
    }

    func commit(adding: [GroupMember], removing: [GroupMember]) async throws {
        // Additions come first, so that a user who moves keeps the rooms that both groups share.
        for (members, isMember) in [(adding, true), (removing, false)] {
            try await change(members.map { .member($0.group.id, $0.user, isMember: isMember) })
            try await audit(members, as: isMember ? "group.join" : "group.leave")
        }
    }

    /// Commits changes to the control partition.
    package func change(_ changes: [GroupChanged]) async throws {
        try await gateway.commands.changeGroups(changes)
    }

    /// Writes one audit entry for each user, so that a search finds it and an erasure covers it.
    private func audit(_ members: [GroupMember], as action: String) async throws {
        let events = Dictionary(grouping: members, by: \.user).map { user, own -> AuditEvent in
            var event = AuditScope.event ?? AuditEvent(action)
            (event.action, event.subject) = (action, ByteString(user))
            event.personal = AuditDetail.split(
                "groups",
                own.map(\.group.name).joined(separator: "; ")
            )
            return event
        }
        for batch in events.evenBatches(ofAtMost: Self.auditEntriesPerCommand) {
            try await gateway.commands.record(batch)
        }
    }
}

extension CommandClient {
    fileprivate func changeGroups(_ changes: [GroupChanged]) async throws {
        for batch in changes.evenBatches(ofAtMost: ChangeGroups.changesMax) {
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
