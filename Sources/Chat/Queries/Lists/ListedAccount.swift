package import Homeserver
package import MatrixModel
package import Primitives
import Projections

/// The values by which lists filter and sort all accounts. The change feed reports each change of
/// them as `profile` or `deactivated`.
package struct ListedAccount: Sendable, Equatable {
    package let userID: UserID
    package let createdAt: WallTime
    package let kind: AccountKind
    package let isDeactivated: Bool

    package init(_ account: AccountView) {
        userID = account.userID
        createdAt = account.createdAt
        kind = account.kind
        isDeactivated = account.isDeactivated
    }
}

extension ReadView {
    /// Returns all accounts in no particular order. Some may be newer than this view.
    package func listedAccounts() throws -> [ListedAccount] {
        Array(
            try service.caches.directory.accounts.accountEntries(service, ListedAccount.init).values
        )
    }
}

extension FeedIndex where ID == UserID {
    /// Returns the current entries of an index of accounts.
    ///
    /// - Parameter entry: Returns the entry of an account, or nil to omit the account.
    func accountEntries(
        _ service: ReadService,
        _ entry: (AccountView) throws -> Entry?
    ) throws -> [UserID: Entry] {
        try entries(service) { user, view in
            // This node may apply a regional account before the entry that assigns its partition.
            for partition in [view.store.partition(of: user)] + view.served
            where !view.store.withheld.contains(partition) {
                guard let row = try view.reader(partition).account(user) else { continue }
                return try entry(AccountView(user, row, view))
            }
            return nil
        } load: { view in
            var entries: [UserID: Entry] = [:]
            for account in try view.accounts() where entries[account.userID] == nil {
                entries[account.userID] = try entry(account)
            }
            return entries
        }
    }
}

/// The members of groups, for display. They may be newer than the view, so no decision about access
/// may use them.
extension GroupView {
    /// Returns the groups of each user in the order of their names, without the built-in group.
    package func groupsByUser() throws -> [UserID: [UserGroupRow]] {
        try view.service.caches.directory.groupsByUser.entries(
            view.service,
            load: { view in
                let control = view.reader(.control)
                var groups: [UserID: [UserGroupRow]] = [:]
                for group in try control.userGroups() where group.source != .builtIn {
                    for user in try control.groupMembers(group.id) {
                        groups[user, default: []].append(group)
                    }
                }
                return groups
            }
        )
    }

    /// Returns the members of a group in no particular order. Like `members`, it throws for the
    /// built-in group if a partition with accounts is out of service.
    package func listedMembers(of group: UserGroupRow) throws -> [UserID] {
        guard group.source == .builtIn else {
            return try groupsByUser().filter { $0.value.contains { $0.id == group.id } }.map(\.key)
        }
        // The index omits the accounts of such a partition.
        guard view.store.withheld.isDisjoint(with: view.store.accountPartitions) else {
            return try members(of: group)
        }
        let roles = try control.assignedRoles()
        return try view.listedAccounts()
            .filter { Self.isStaff($0.kind, $0.isDeactivated, role: roles[$0.userID]) }
            .map(\.userID)
    }

    /// Like `listedMembers`, for all groups. A stored group without members is omitted.
    package func membersByGroup() throws -> [UserGroupID: [UserID]] {
        var members = [UserGroupRow.allStaff.id: try listedMembers(of: .allStaff)]
        for (user, groups) in try groupsByUser() {
            for group in groups { members[group.id, default: []].append(user) }
        }
        return members
    }
}
