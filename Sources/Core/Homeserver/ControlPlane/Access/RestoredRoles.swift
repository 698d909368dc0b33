import MatrixModel
import Primitives

/// What a restore does about roles: nobody may more than at its moment, nor than at any time since; and no erasure waits.
package struct RestoredRoles: Sendable {
    private var founders: Set<UserID> = []
    private var rows: [UserID: RoleRow] = [:]
    private var later: [UserID: [RoleRow]] = [:]
    private var erasures: Set<ByteString> = []

    package init() {}

    /// A fact from before the moment.
    package mutating func keep(_ fact: Fact) {
        switch fact {
        case .accountCreated(let one) where one.isAdministrator: founders.insert(one.userID)
        case .roleSet(let one): rows[one.userID] = one.row
        case .erasureSet(let one) where one.row == nil: erasures.remove(ByteString(one.id))
        case .erasureSet(let one): erasures.insert(ByteString(one.id))
        default: break
        }
    }

    /// A fact from after it.
    package mutating func undo(_ fact: Fact) {
        if case .roleSet(let one) = fact { later[one.userID, default: []].append(one.row) }
    }

    /// For the end of the control plane's log.
    package var facts: [Fact] {
        later.keys.sorted().compactMap(fact)
            + erasures.sorted().map { .erasureSet(ErasureSet(id: $0.raw, row: nil)) }
    }

    private func fact(of user: UserID) -> Fact? {
        let then = rows[user] ?? RoleRow()
        var row = then
        for since in later[user] ?? [] {
            // Passwords and factors are the newest, too.
            for patron in since.patrons { row.add(patron: patron, at: since.patronizedAt) }
            guard let role = since.role else { continue }
            let had = Role(given: row.role, isFounder: founders.contains(user))
            if had.includes(role) {
                // Also where nothing is taken: a dismissal by hand holds against groups.
                (row.role, row.provider, row.lapsesAt) = (role, since.provider, since.lapsesAt)
            } else if !role.includes(had) {
                (row.role, row.provider, row.lapsesAt) = (.person, since.provider, .zero)
            }
        }
        guard row != then else { return nil }
        row.revision += 1
        return .roleSet(RoleSet(userID: user, row: row))
    }
}
