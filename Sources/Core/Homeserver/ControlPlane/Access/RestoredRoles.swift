import MatrixModel
import Primitives

/// The calculation of roles after a point-in-time restore, which never raises privileges.
///
/// An account keeps only the permissions that it held continuously from the restore point onward.
/// Administrators' pending approval requests are cancelled. Users' requests for their own erasure
/// and erasures in progress remain. `RestoredChanges` adds those that began later.
struct RestoredRoles: Sendable {
    private var initialOwners: Set<UserID> = []
    private var rows: [UserID: RoleRow] = [:]
    private var later: [UserID: [RoleRow]] = [:]
    /// The requests that are open at the restore point.
    private var approvals: [ByteString: ApprovalRow] = [:]
    /// The requests that outlast the restore.
    private var lasting: [ByteString: ApprovalRow] = [:]

    /// Records an account that was created as an administrator.
    mutating func recordRestored(initialOwner user: UserID) { initialOwners.insert(user) }

    mutating func recordRestored(_ change: RoleSet) { rows[change.userID] = change.row }

    mutating func recordRestored(_ change: ApprovalSet) {
        approvals[ByteString(change.id)] = change.row
        lasting[ByteString(change.id)] = change.row?.neverExpires == true ? change.row : nil
    }

    mutating func recordLater(_ change: RoleSet) {
        later[change.userID, default: []].append(change.row)
    }

    mutating func recordLater(_ change: ApprovalSet) {
        if change.row == nil { lasting[ByteString(change.id)] = nil }
    }

    /// The IDs of the requests that outlast the restore.
    var lastingIDs: [ByteString] { Array(lasting.keys) }

    /// The users and rooms whose erasure is requested or in progress after the restore.
    var erasureSubjects: [ByteString] { lasting.values.map(\.subject) }

    /// The facts to append to the restored log of the control partition.
    var facts: [Fact] {
        let ids = Set(approvals.keys).union(lasting.keys).sorted()
        return later.keys.sorted().compactMap(fact)
            + ids.map { Fact.approvalSet(ApprovalSet(id: $0.raw, row: lasting[$0])) }
    }

    private func fact(of user: UserID) -> Fact? {
        let restored = rows[user] ?? RoleRow()
        var row = restored
        for laterRow in later[user] ?? [] {
            // Later provisioners are kept, because a restore also keeps the newest passwords and
            // second factors. A full list counts as incomplete, so an overflow grants nothing.
            for provisioner in laterRow.provisioners {
                try? row.add(provisioner: provisioner, at: laterRow.provisionedAt)
            }
            if laterRow.hasRemovedApprover { row.hasRemovedApprover = true }
            guard let role = laterRow.role else { continue }
            let currentRole = Role(assigned: row.role, isInitialOwner: initialOwners.contains(user))
            if currentRole.includes(role) {
                // This applies even if no permission is removed, because a manual demotion
                // overrides group membership.
                (row.role, row.provider, row.expiresAt) = (
                    role, laterRow.provider, laterRow.expiresAt
                )
            } else if !role.includes(currentRole) {
                (row.role, row.provider, row.expiresAt) = (.user, laterRow.provider, .zero)
            }
        }
        guard row != restored else { return nil }
        row.revision += 1
        return .roleSet(RoleSet(userID: user, row: row))
    }
}
