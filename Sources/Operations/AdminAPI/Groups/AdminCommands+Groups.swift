import Accounts
import AdminProtocol
import AuditLog
import Commands
import GatewayCore
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Queries

/// The commands for groups and their links to rooms.
extension AdminCommands {
    private static let groupUsersPerRequest = 1_000
    /// The power levels of all members must fit into one event of 64 KiB.
    private static let membersWithLevelMax = 500

    private var groupAdministration: GroupAdministration { GroupAdministration(gateway) }

    /// Runs `body` with the current groups on the command's own thread.
    private func withGroups<Value>(
        _ body: (GroupView) throws -> Value
    ) throws -> Value {
        try body(try waiting { [gateway] in try await gateway.reading.latestGroups() })
    }

    func listGroups() throws -> GroupListResponse {
        try withGroups { view in
            let members = try view.membersByGroup()
            return GroupListResponse(
                groups: try view.groups().map { try view.summary(of: $0, members[$0.id] ?? []) },
                heldRemovals: Int64(try view.control.heldUserCount())
            )
        }
    }

    func showGroup(_ request: GroupShowRequest, as role: Role) throws -> GroupResponse {
        let paging = try Paging(search: nil, after: request.after, limit: request.limit)
        return try withGroups { view in
            let group = try view.group(named: request.group)
            let members = try view.listedMembers(of: group)
            var response = GroupResponse(summary: try view.summary(of: group, members))
            let page = paging.page(of: members, descending: false) { ListPosition($0) }
            (response.users, response.next) = (page.items.map(\.raw), page.next)
            for link in try view.links(of: group) {
                let state = try view.state(of: link)
                var summary = GroupLinkSummary(
                    roomID: link.roomID,
                    powerLevel: Int64(link.row.powerLevel),
                    adopt: link.row.adopts,
                    state: state.rawValue
                )
                if state != .unavailable, role.has(.moderateRooms) {
                    summary.name = try view.view.metadata(of: link.roomID)?.name()
                }
                response.links.append(summary)
            }
            return response
        }
    }

    func createGroup(_ request: GroupRequest) throws -> GroupChangeResponse {
        let id = UserGroupID(random: gateway.node.random(UserGroupID.randomCount))
        return try store(UserGroupRow(id: id, name: request.group))
    }

    func renameGroup(_ request: GroupRenameRequest) throws -> GroupChangeResponse {
        // An OIDC claim can contain IDs instead of names.
        var group = try editableGroup(request.group, from: [.local, .oidc])
        group.name = request.to
        return try store(group)
    }

    private func store(_ group: UserGroupRow) throws -> GroupChangeResponse {
        if let problem = UserGroupRow.problem(withName: group.name) {
            throw AdminFailure.badArgument(problem)
        }
        try changeGroups([.group(group)])
        return GroupChangeResponse(group: group.name)
    }

    func deleteGroup(_ request: GroupRequest) throws -> GroupChangeResponse {
        let group = try editableGroup(request.group, from: [.local, .ldap, .oidc, .scim])
        try changeGroups([.deletion(group.id)])
        return response(afterRemovalFrom: group)
    }

    func setGroupMembers(
        _ request: GroupMembersRequest,
        areMembers: Bool
    ) throws -> GroupChangeResponse {
        guard (1...Self.groupUsersPerRequest).contains(request.users.count) else {
            throw AdminFailure.badArgument("Name 1 to \(Self.groupUsersPerRequest) users.")
        }
        let group = try editableGroup(request.group, from: [.local])
        let users = try withGroups { view in
            try request.users.map { name -> UserID in
                let user = try AccountAdministration(accountService).userID(name)
                // A mistyped name must not look like a successful removal.
                guard
                    try view.control.isMember(user, of: group.id) || view.view.account(user) != nil
                else {
                    throw MatrixError.notFound("User \(user) does not exist.")
                }
                return user
            }
        }
        try waiting {
            try await groupAdministration.changeMembers(
                of: group,
                adding: areMembers ? users : [],
                removing: areMembers ? [] : users
            )
        }
        return areMembers
            ? GroupChangeResponse(group: group.name) : response(afterRemovalFrom: group)
    }

    func previewGroupLink(_ request: GroupLinkRequest) throws -> GroupPreviewResponse {
        let roomID = try manageableRoom(request.roomID)
        return try withGroups { view in
            let (group, room, row) = try checkLink(request, to: roomID, view)
            var preview = GroupPreviewResponse(roomID: roomID)
            var others = Set(try room.currentMembers())
            for user in try view.members(of: group)
            where try view.view.account(user)?.isDeactivated == false {
                switch try room.membership(of: user) {
                case .ban: preview.banned.append(user.raw)
                case .join where row.adopts: preview.adopted.append(user.raw)
                case .join: continue
                case .invite, .knock, .leave: preview.added.append(user.raw)
                }
                others.remove(user)
            }
            preview.alsoOpens = try roomsOpened(by: roomID)
            preview.unchanged = others.sorted().map(\.raw)
            return preview
        }
    }

    func linkGroup(
        _ request: GroupLinkRequest,
        by caller: AdminCaller
    ) throws -> GroupChangeResponse {
        let roomID = try manageableRoom(request.roomID)
        return try withGroups { view in
            let (group, room, row) = try checkLink(request, to: roomID, view)
            // The room may have become private since the dispatcher found that it needs no approval.
            let isApproved = AuditScope.event?.details.contains { $0.name == "approval" } == true
            guard
                try caller.remoteUser == nil || isApproved || !row.opensPrivateRoom
                    || room.isUnused()
            else {
                throw AdminFailure.denied("The room now needs approval. Run the command again.")
            }
            let existing = try view.links(of: group).first { $0.roomID == roomID }
            try changeGroups([.link(group.id, existing?.rooms[0] ?? roomID, row)])
            return GroupChangeResponse(group: group.name)
        }
    }

    private func checkLink(
        _ request: GroupLinkRequest,
        to roomID: RoomID,
        _ view: GroupView
    ) throws -> (UserGroupRow, RoomView, GroupLinkRow) {
        let group = try view.group(named: request.group)
        guard let level = UInt8(exactly: request.powerLevel ?? 0), level <= 100 else {
            throw AdminFailure.badArgument("The power level must be from 0 to 100.")
        }
        guard try level == 0 || view.members(of: group).count <= Self.membersWithLevelMax else {
            throw AdminFailure.badArgument(
                "A group with more than \(Self.membersWithLevelMax) members needs power level 0."
            )
        }
        guard let room = try view.view.room(roomID), try view.view.upgrade(of: roomID) == nil else {
            throw AdminFailure.badArgument("The room has been upgraded. Link its replacement.")
        }
        let isPrivate = try room.joinRules().rule != .public
        return (
            group, room,
            GroupLinkRow(
                powerLevel: level,
                adopts: request.adopt == true,
                opensPrivateRoom: isPrivate
            )
        )
    }

    func unlinkGroup(_ request: GroupUnlinkRequest) throws -> GroupChangeResponse {
        try withGroups { view in
            let group = try view.group(named: request.group)
            let roomID = try view.view.roomID(named: request.roomID)
            let links = try view.links(of: group).filter { link in
                link.rooms.contains { $0 == roomID }
            }
            guard !links.isEmpty else {
                throw MatrixError.notFound(
                    "The group is not linked to this room. See `warbler group show`."
                )
            }
            try changeGroups(links.map { .link(group.id, $0.rooms[0], nil) })
            return response(afterRemovalFrom: group)
        }
    }

    func groupStatus() throws -> GroupStatusResponse {
        let locks = try waiting { try await RemovalGuard(gateway).heldLocks() }
        let plan = try groupAdministration.membershipPlan()
        return GroupStatusResponse(
            pendingChanges: Int64(plan.pendingCount),
            heldUsers: plan.heldUsers.sorted().map(\.raw),
            heldLocks: locks.sorted().map(\.raw)
        )
    }

    /// Returns the status with the access that no group controls, if the role may list the members of rooms.
    func groupStatus(as role: Role) throws -> GroupStatusResponse {
        var status = try groupStatus()
        let found = role.has(.moderateRooms) ? try withGroups { try $0.unmanagedAccess() } : []
        guard !found.isEmpty else { return status }
        status.unmanagedCount = Int64(found.count)
        status.unmanaged = found.prefix(Self.groupUsersPerRequest).map {
            GroupUnmanagedAccess(
                roomID: $0.roomID,
                userID: $0.userID.raw,
                member: $0.isMember,
                powerLevel: $0.powerLevel.map { $0 == .infinite ? "creator" : "\($0.raw)" }
            )
        }
        return status
    }

    func confirmRemovals(_ request: GroupConfirmRequest) throws -> GroupStatusResponse {
        let status = try groupStatus()
        guard status.heldCount <= request.count else {
            throw AdminFailure.badArgument(
                "\(status.heldCount) removals and locks are now waiting. Review them again."
            )
        }
        try waiting {
            try await RemovalGuard(gateway).confirm(
                rooms: Set(status.heldUsers.map { UserID(trusted: $0) }),
                locks: Set(status.heldLocks.map { UserID(trusted: $0) })
            )
        }
        return try groupStatus()
    }

    func discardHeldLocks() throws -> GroupStatusResponse {
        try waiting { try await RemovalGuard(gateway).forgetAll(.held, .bySCIM) }
        return try groupStatus()
    }

    /// Returns the members of the groups that LDAP, OIDC and SCIM maintain, by the keys of their names.
    func membersOfSourcedGroups() throws -> [ByteString: Set<UserID>] {
        try withGroups { view in
            var members: [ByteString: Set<UserID>] = [:]
            for group in try view.groups() where group.source != .local && group.source != .builtIn
            {
                members[UserGroupRow.key(ofName: group.name)] = Set(try view.members(of: group))
            }
            return members
        }
    }

    func editableGroup(
        _ name: String,
        from sources: [UserGroupRow.Source]
    ) throws -> UserGroupRow {
        let group = try withGroups { try $0.group(named: name) }
        guard group.source != .builtIn else {
            throw AdminFailure.badArgument(
                "The server maintains \(group.name). You can change only its links."
            )
        }
        guard sources.contains(group.source) else {
            throw AdminFailure.badArgument(
                "\(group.name) comes from \(group.source.name.uppercased()). Change the group there."
            )
        }
        return group
    }

    private func changeGroups(_ changes: [GroupChanged]) throws {
        try waiting { try await groupAdministration.change(changes) }
    }

    /// The change is committed, so an unavailable status must not make the command fail.
    private func response(afterRemovalFrom group: UserGroupRow) -> GroupChangeResponse {
        let count = (try? groupStatus())?.heldUsers.count ?? 0
        return GroupChangeResponse(group: group.name, heldRemovals: count > 0 ? Int64(count) : nil)
    }
}

extension GroupView {
    fileprivate func summary(of group: UserGroupRow, _ members: [UserID]) throws -> GroupSummary {
        GroupSummary(
            name: group.name,
            source: group.source.name,
            members: Int64(members.count),
            rooms: Int64(try linkCount(of: group)),
            id: group.id.raw
        )
    }
}
