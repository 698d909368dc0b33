package import MatrixModel
package import Primitives
package import Projections

extension RoleRow {
    package static let provisionersMax = 32
    /// A wildcard for `provider`: any identity provider that has a role for the account may assign
    /// it.
    package static let anyProvider = "*"
    /// The first entry of the encoded provisioners if `hasRemovedApprover` is set. The capital
    /// letter keeps it from being a user.
    private static let removalMarker = UserID(trusted: "@Removed.approver:invalid")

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
