package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// The ID of a grant.
package typealias AgentGrantID = RandomID<AgentGrantsRow>

extension AgentGrantsRow {
    package static let grantsMax = 32
}

extension AgentGrantsRow.Validity {
    package func holds(at now: WallTime, passwordVersion: UInt64, timeline: UInt64) -> Bool {
        now < expiresAt && passwordVersion == self.passwordVersion && timeline == timelineNumber
    }
}

extension AgentGrantsSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        guard !row.grants.isEmpty else { return rows.delete(rows.keys.agentGrants(userID)) }
        rows.put(rows.keys.agentGrants(userID), row)
    }
}

extension AddAgentGrant {
    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            guard let account = try decider.rows.account(userID),
                account.locks(at: context.now).isEmpty,
                account.passwordVersion == validity.passwordVersion
            else {
                return .rejected(.forbidden("The account was locked or logged out. Log in again."))
            }
            let others = try decider.rows.agentGrants(of: userID).filter {
                $0.validity.holds(
                    at: context.now,
                    passwordVersion: account.passwordVersion,
                    timeline: validity.timelineNumber
                )
            }
            guard others.count < AgentGrantsRow.grantsMax else {
                return .rejected(.limitReached("Too many agents are connected. Disconnect one."))
            }
            let ciphertext = decider.encrypt(content, .agentGrant(userID, id), key)
            let grant = AgentGrantsRow.Grant(id: id, validity: validity, ciphertext: ciphertext)
            let fact = AgentGrantsSet(userID: userID, row: AgentGrantsRow(others + [grant]))
            return .append([.agentGrantsSet(fact)], .done)
        }
    }
}

extension RevokeAgentGrant {
    package var scopes: [ByteString] { [ByteString(userID)] }
    package static var isUrgent: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let grants = try decider.rows.agentGrants(of: userID)
        guard grants.contains(where: { $0.id == id }) else {
            return .rejected(.notFound("The user has no grant with this ID."))
        }
        let rest = AgentGrantsRow(grants.filter { $0.id != id })
        return .append([.agentGrantsSet(AgentGrantsSet(userID: userID, row: rest))], .done)
    }
}

extension ItemBinding {
    package static func agentGrant(_ user: UserID, _ id: AgentGrantID) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .other, name: "agent grant\u{0}\(id.raw)")
    }
}

extension StateKeys {
    func agentGrants(_ user: UserID) -> RowKey<AgentGrantsRow> {
        RowKey(key(.agentGrants).last(user))
    }
}

extension StateReader {
    /// Returns the stored grants of a user, possibly including grants that have ended.
    package func agentGrants(of user: UserID) throws -> [AgentGrantsRow.Grant] {
        try self[keys.agentGrants(user)]?.grants ?? []
    }

    /// Returns the users who have a row of grants.
    package func usersWithAgentGrants() throws -> [UserID] {
        try named(RowPrefix<AgentGrantsRow>(keys.key(.agentGrants)), as: UserID.self).map(\.name)
    }
}
