import MatrixModel
import Primitives

/// The calculation of roles after a point-in-time restore, which never raises privileges.
///
/// An account keeps only the permissions that it held continuously from the restore point onward.
/// All pending erasure requests are cancelled.
package struct RestoredRoles: Sendable {
    private var initialOwners: Set<UserID> = []
    private var rows: [UserID: RoleRow] = [:]
    private var later: [UserID: [RoleRow]] = [:]
    private var erasures: Set<ByteString> = []

    package init() {}

    /// Processes a fact from before the restore point.
    package mutating func keep(_ fact: Fact) {
        switch fact {
        case .accountCreated(let one) where one.isAdministrator: initialOwners.insert(one.userID)
        case .roleSet(let one): rows[one.userID] = one.row
        case .erasureSet(let one) where one.row == nil: erasures.remove(ByteString(one.id))
        case .erasureSet(let one): erasures.insert(ByteString(one.id))
        default: break
        }
    }

    /// Processes a fact from after the restore point.
    package mutating func undo(_ fact: Fact) {
        if case .roleSet(let one) = fact { later[one.userID, default: []].append(one.row) }
    }

    /// The facts to append to the restored log of the control partition.
    package var facts: [Fact] {
        later.keys.sorted().compactMap(fact)
            + erasures.sorted().map { .erasureSet(ErasureSet(id: $0.raw, row: nil)) }
    }

    private func fact(of user: UserID) -> Fact? {
        let restored = rows[user] ?? RoleRow()
        var row = restored
        for laterRow in later[user] ?? [] {
            // Later provisioners are kept, because a restore also keeps the newest passwords and
            // second factors.
            for provisioner in laterRow.provisioners {
                row.add(provisioner: provisioner, at: laterRow.provisionedAt)
            }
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
