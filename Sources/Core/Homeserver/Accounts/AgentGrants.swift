package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// The ID of a grant.
package typealias AgentGrantID = RandomID<AgentGrantsRow>

/// The grants that one user has given to AI agents, oldest first. The list can contain grants that
/// have ended.
package struct AgentGrantsRow: Row {
    package static let grantsMax = 32

    /// The values that determine when a grant ends.
    package struct Validity: Hashable, Sendable {
        package let expiresAt: WallTime
        /// The account's password version. A logout of all devices increases the version.
        package let passwordVersion: UInt64
        /// The cluster's timeline. A restore starts a new timeline.
        package let timelineNumber: UInt64

        package init(expiresAt: WallTime, passwordVersion: UInt64, timelineNumber: UInt64) {
            self.expiresAt = expiresAt
            self.passwordVersion = passwordVersion
            self.timelineNumber = timelineNumber
        }

        package func holds(at now: WallTime, passwordVersion: UInt64, timeline: UInt64) -> Bool {
            now < expiresAt && passwordVersion == self.passwordVersion && timeline == timelineNumber
        }

        func encode(into writer: inout ByteWriter) {
            writer.varint(expiresAt)
            writer.varint(passwordVersion)
            writer.varint(timelineNumber)
        }

        init(from reader: inout ByteReader) throws(DecodeError) {
            expiresAt = try reader.wallTime()
            passwordVersion = try reader.varint()
            timelineNumber = try reader.varint()
        }
    }

    /// One stored grant.
    package struct Grant: Hashable, Sendable {
        package let id: AgentGrantID
        package let validity: Validity
        /// The agent's name, scopes and rooms, encrypted with the user key.
        package let ciphertext: [UInt8]

        package init(id: AgentGrantID, validity: Validity, ciphertext: [UInt8]) {
            self.id = id
            self.validity = validity
            self.ciphertext = ciphertext
        }
    }

    package let grants: [Grant]

    package init(_ grants: [Grant]) { self.grants = grants }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(grants.count)
        for grant in grants {
            writer.string(grant.id)
            grant.validity.encode(into: &writer)
            writer.blob(grant.ciphertext)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        grants = try reader.list(limit: Self.grantsMax) { reader throws(DecodeError) in
            Grant(
                id: try reader.string(),
                validity: try Validity(from: &reader),
                ciphertext: Array(try reader.blob())
            )
        }
    }
}

/// A fact that replaces the grants of a user.
package struct AgentGrantsSet: UserRowFact {
    package static var kind: UInt8 { 174 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var row: AgentGrantsRow

    package init(userID: UserID, row: AgentGrantsRow) {
        self.userID = userID
        self.row = row
    }

    package var encryptedItems: [[UInt8]] { row.grants.map(\.ciphertext) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        guard !row.grants.isEmpty else { return rows.delete(rows.keys.agentGrants(userID)) }
        rows.put(rows.keys.agentGrants(userID), row)
    }
}

/// A command that encrypts and stores a grant, and removes the user's grants that have ended.
package struct AddAgentGrant: UserCommand {
    package static var kind: UInt8 { 174 }
    package var userID: UserID
    package var id: AgentGrantID
    package var validity: AgentGrantsRow.Validity
    package var content: [UInt8]

    package init(
        userID: UserID,
        id: AgentGrantID,
        validity: AgentGrantsRow.Validity,
        content: [UInt8]
    ) {
        self.userID = userID
        self.id = id
        self.validity = validity
        self.content = content
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(id)
        validity.encode(into: &writer)
        writer.blob(content)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        id = try reader.string()
        validity = try AgentGrantsRow.Validity(from: &reader)
        content = Array(try reader.blob())
    }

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

/// A command that ends one grant. It is rejected with `M_NOT_FOUND` if the grant does not exist.
package struct RevokeAgentGrant: UserCommand {
    package static var kind: UInt8 { 175 }
    package var userID: UserID
    package var id: AgentGrantID

    package init(userID: UserID, id: AgentGrantID) {
        self.userID = userID
        self.id = id
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(id)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        id = try reader.string()
    }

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
}
