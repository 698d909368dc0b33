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
        let entries = try service.caches.directory.accounts.entries(service) { user, view in
            // This node may apply a regional account before the entry that assigns its partition.
            for partition in [view.store.partition(of: user)] + view.served
            where !view.store.withheld.contains(partition) {
                guard let row = try view.reader(partition).account(user) else { continue }
                return ListedAccount(AccountView(user, row, view))
            }
            return nil
        } load: { view in
            let pairs = try view.accounts().map { ($0.userID, ListedAccount($0)) }
            return Dictionary(pairs) { first, _ in first }
        }
        return Array(entries.values)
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

    /// Returns the members of each group that has any, in no particular order.
    package func membersByGroup() throws -> [UserGroupID: [UserID]] {
        var members: [UserGroupID: [UserID]] = [:]
        for (user, groups) in try groupsByUser() {
            for group in groups { members[group.id, default: []].append(user) }
        }
        let roles = try control.assignedRoles()
        for account in try view.listedAccounts()
        where Self.isStaff(account.kind, account.isDeactivated, role: roles[account.userID]) {
            members[UserGroupRow.allStaff.id, default: []].append(account.userID)
        }
        return members
    }
}
