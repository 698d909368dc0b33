import AuditLog
import Commands
package import GatewayCore
import Homeserver
package import MatrixModel
import Primitives
import Projections
import Queries

/// The groups that follow a claim of an OIDC provider. The external ID of such a group consists of the
/// provider's ID, a space and the value in the claim.
package struct OIDCGroups: Sendable {
    /// The number of groups at which logins stop creating more, which leaves room for other sources.
    private static let groupsMax = ChangeGroups.groupsMax / 2

    private let gateway: Gateway
    private var groups: GroupAdministration { GroupAdministration(gateway) }

    package init(_ gateway: Gateway) { self.gateway = gateway }

    /// Gives a user exactly the groups of one provider that `values` names. Nil changes nothing.
    package func assign(_ values: [String]?, at provider: String, to user: UserID) async throws {
        guard let values else { return }
        let wanted = Set(values.map { ByteString(provider + " " + $0) })
        if gateway.reading.readsLocally {
            try await gateway.reading.refreshControl()
            let view = gateway.reading.localGroups()
            let own = try view.groups(from: .oidc).filter {
                try $0.value.belongs(to: provider) && view.control.isMember(user, of: $0.value.id)
            }
            // During a network cut, new groups wait for the next login. A removal must not be skipped.
            let canWait = own.count == wanted.count || gateway.reading.isUnreachable(.control)
            if wanted.isSuperset(of: own.keys), canWait { return }
        }
        let event = AuditEvent(
            "oidc.sync",
            subject: user,
            details: [AuditDetail("provider", provider)]
        )
        try await AuditScope.recording(event) {
            try await createGroups(values, at: provider)
            let view = try await gateway.reading.latestStoredGroups()
            var (added, removed): ([GroupMember], [GroupMember]) = ([], [])
            for (id, row) in try view.groups(from: .oidc) where row.belongs(to: provider) {
                let isMember = try view.control.isMember(user, of: row.id)
                if wanted.contains(id), !isMember { added.append((user, row)) }
                if !wanted.contains(id), isMember { removed.append((user, row)) }
            }
            try await groups.commitForSource(adding: added, removing: removed)
        }
    }

    private func createGroups(_ values: [String], at provider: String) async throws {
        let view = try await gateway.reading.latestStoredGroups()
        let stored = try view.groups(from: .oidc)
        let taken = Set(try view.groups().map { UserGroupRow.key(ofName: $0.name) })
        let new = values.filter { stored[ByteString(provider + " " + $0)] == nil }
        for value in new.prefix(max(0, Self.groupsMax - stored.count)) {
            // Concurrent logins choose the same name, so only one of them creates the group.
            let names = [value, "\(value) (\(provider))"]
            guard let name = names.first(where: { !taken.contains(UserGroupRow.key(ofName: $0)) })
            else { continue }
            try await groups.attemptChange(of: name) {
                try await groups.create(
                    named: name,
                    source: .oidc,
                    externalID: provider + " " + value
                )
            }
        }
    }

    /// Removes the members who have lost their identity at a group's provider, as after a password
    /// reset. No login would update their groups.
    func removeUnlinkedMembers() async throws {
        let view = try await gateway.reading.latestGroups()
        var removed: [GroupMember] = []
        for row in try view.groups(from: .oidc).values {
            for user in try view.members(of: row) {
                // The revalidation reports an unreadable account.
                guard let factors = try? view.view.account(user)?.factors() else { continue }
                if !factors.identities.contains(where: { row.belongs(to: $0.provider) }) {
                    removed.append((user, row))
                }
            }
        }
        try await groups.commit(adding: [], removing: removed)
    }
}

extension UserGroupRow {
    fileprivate func belongs(to provider: String) -> Bool {
        externalID.utf8.starts(with: (provider + " ").utf8)
    }
}
