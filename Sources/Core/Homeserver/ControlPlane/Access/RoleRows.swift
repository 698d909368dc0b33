package import MatrixModel
package import Primitives
package import Projections

/// The role data of an account in the control partition. An account without a row has the default
/// values.
package struct RoleRow: Row {
    package static let provisionersMax = 32
    /// A wildcard for `provider`: any identity provider that has a role for the account may assign
    /// it.
    package static let anyProvider = "*"
    /// The first entry of the encoded provisioners if `hasRemovedApprover` is set. The capital
    /// letter keeps it from being a user.
    private static let removalMarker = UserID(trusted: "@Removed.approver:invalid")

    /// The number of changes to the row, for optimistic concurrency. A command specifies the
    /// revision that it read.
    package var revision: UInt64 = 0
    /// A counter that increases when the role changes, which invalidates anything that was started
    /// under the previous role.
    package var roleGeneration: UInt64 = 0
    /// The assigned role, or nil if the account still has the role with which it was created.
    package var role: Role?
    /// The identity provider whose groups granted the role, or empty if the role was assigned
    /// manually.
    package var provider = ""
    /// When the role expires unless the provider confirms it; `.zero` if it never expires.
    package var expiresAt: WallTime = .zero
    /// The administrators who gave the account a role or credentials through the remote CLI, most
    /// recent last. They might control the account.
    package var provisioners: [UserID] = []
    /// The time of the most recent promotion or action by a provisioner.
    package var provisionedAt: WallTime = .zero
    /// Whether this account, or one that it provisioned, has changed the role or credentials of
    /// one of this account's approvers. A full list of provisioners implies the flag and omits it.
    package var hasRemovedApprover = false
    /// The time until which this owner does not count as a remaining owner, because another
    /// partition is locking or deactivating the account.
    package var departingUntil: WallTime = .zero

    package init(role: Role? = nil) { self.role = role }

    /// Whether no further provisioner fits. A full list may be incomplete, because a restore or an
    /// earlier release can have met more provisioners.
    package var hasFullProvisionerList: Bool { provisioners.count >= Self.provisionersMax }

    /// Records a provisioner.
    ///
    /// - Throws: `MatrixError.forbidden` if the list is full. No provisioner is ever dropped.
    package mutating func add(provisioner: UserID, at time: WallTime) throws(MatrixError) {
        guard !hasFullProvisionerList || provisioners.contains(provisioner) else {
            throw .forbidden(
                "The account already has \(Self.provisionersMax) provisioners. Ask one of them, or "
                    + "root on a node, to run this command."
            )
        }
        provisioners = provisioners.filter { $0 != provisioner } + [provisioner]
        provisionedAt = time
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(revision)
        writer.varint(roleGeneration)
        writer.bool(role != nil)
        if let role { writer.u8(role.rawValue) }
        writer.string(provider)
        writer.varint(expiresAt)
        let isMarked = hasRemovedApprover && !hasFullProvisionerList
        let entries: [UserID] = isMarked ? [Self.removalMarker] + provisioners : provisioners
        writer.strings(entries)
        writer.varint(provisionedAt)
        writer.varint(departingUntil)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        revision = try reader.varint()
        roleGeneration = try reader.varint()
        role = try reader.bool() ? try Role(from: &reader) : nil
        provider = try reader.string()
        expiresAt = try reader.wallTime()
        provisioners = try reader.strings(limit: Self.provisionersMax)
        hasRemovedApprover = provisioners.first == Self.removalMarker
        if hasRemovedApprover { provisioners.removeFirst() }
        provisionedAt = try reader.wallTime()
        departingUntil = try reader.wallTime()
    }
}

extension StateKeys {
    func role(_ user: UserID) -> RowKey<RoleRow> { RowKey(key(.role).last(user)) }
    var roles: RowPrefix<RoleRow> { RowPrefix(key(.role)) }
}

extension StateReader {
    package func roleRow(of user: UserID) throws -> RoleRow {
        try self[keys.role(user)] ?? RoleRow()
    }

    /// Returns the explicitly assigned roles, keyed by user ID.
    package func assignedRoles() throws -> [UserID: Role] {
        var found: [UserID: Role] = [:]
        try rows(keys.roles) { key, row in
            if let user = key.last(as: UserID.self) { found[user] = row.role }
            return true
        }
        return found
    }
}
