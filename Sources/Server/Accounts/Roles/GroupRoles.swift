import AuditLog
package import GatewayCore
import Homeserver
package import MatrixModel
import Primitives
import Providers
import Reading

/// Roles that a provider's groups give. What somebody gave or took by hand, they leave alone.
extension Gateway {
    /// An OpenID provider speaks only when somebody logs in by it, which who was dismissed there would avoid.
    private static let groupsHoldMilliseconds: UInt64 = 24 * 3_600 * 1_000

    func everHadRole(_ user: UserID) async throws -> Bool {
        let row = try await reading.latestAccess().roleRow(of: user)
        return row.tenure > 0
    }

    /// Somebody of a provider goes on with another account: that is no second person to the first, nor to its puppets.
    func noteMove(from earlier: UserID, to user: UserID) async throws {
        guard earlier != user, try await everHadRole(earlier) else { return }
        try await replacing {
            let next = try await holder(user)
            var row = next.row
            row.add(patron: earlier, at: time)
            try await keepBooks(SetRole(next, to: row))
        }
    }

    /// - Parameter name: of the role that their groups there give; nil for none.
    package func follow(_ provider: String, giving name: String?, to user: UserID) async throws {
        try await replacing {
            let holder = try await holder(user)
            var row = holder.row
            let isFree = holder.role == .person && (row.role == nil || !row.provider.isEmpty)
            guard isFree || row.provider == provider else { return }
            var role = name.flatMap { Role(name: $0) } ?? .person
            // Who set its password, or linked it, would rise with it.
            if !holder.role.includes(role),
                !row.patrons.allSatisfy({ self.role(of: $0).includes(role) })
            {
                role = .person
            }
            let lapses = role.isPrivileged && provider != ForeignIdentity.directory
            row.role = role
            row.provider = provider
            row.lapsesAt = lapses ? time.adding(milliseconds: Self.groupsHoldMilliseconds) : .zero
            let change = SetRole(holder, to: row)
            if role != holder.role {
                let act = AuditAct(
                    "role.sync",
                    subject: ByteString(user),
                    details: [AuditDetail("provider", provider)]
                )
                _ = try await AuditScope.recording(act) {
                    try await self.perform(.setRole(change), in: .control)
                }
            } else if lapses {
                try await keepBooks(change)
            }
        }
    }
}

extension AccountAdministration {
    /// Asks the directory about all who have their role from it.
    package func followDirectoryGroups() async throws {
        guard let directory = accounts.directory else { return }
        let holders = try await gateway.holders { $0 != .person }
        for holder in holders where holder.row.provider == ForeignIdentity.directory {
            let known = try await find(holder.userID.raw).factors().identities.filter(
                \.isOfDirectory
            )
            let role = try await directory.role(of: known.map(\.subject))
            try await gateway.follow(ForeignIdentity.directory, giving: role, to: holder.userID)
        }
    }
}
