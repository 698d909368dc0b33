import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// What the control plane knows of an account. One without a row has the values that stand here.
package struct RoleRow: Row {
    package static let patronsMax = 32
    /// In place of a provider: whichever has a role for it may give one.
    package static let anyProvider = "*"

    /// Counts its changes: whoever decides by it names the one that they read.
    package var revision: UInt64 = 0
    /// Rises when the role becomes another: what was begun under one role ends with it.
    package var tenure: UInt64 = 0
    /// Nil: as the account was made.
    package var role: Role?
    /// Whose groups gave it; empty where somebody did by hand.
    package var provider = ""
    /// When the role expires unless the provider confirms it; `.zero` if it never expires.
    package var lapsesAt: WallTime = .zero
    /// Who, from their desk, gave it a role or a way in, the latest last: it may be theirs.
    package var patrons: [UserID] = []
    /// When one of them did last.
    package var patronizedAt: WallTime = .zero
    /// An owner who is being locked or closed, in another partition: nobody relies on them until then.
    package var leavesUntil: WallTime = .zero

    package init(role: Role? = nil) { self.role = role }

    package mutating func add(patron: UserID, at time: WallTime) {
        patrons = Array((patrons.filter { $0 != patron } + [patron]).suffix(Self.patronsMax))
        patronizedAt = time
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(revision)
        writer.varint(tenure)
        writer.bool(role != nil)
        if let role { writer.u8(role.rawValue) }
        writer.string(provider)
        writer.varint(lapsesAt)
        writer.strings(patrons)
        writer.varint(patronizedAt)
        writer.varint(leavesUntil)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        revision = try reader.varint()
        tenure = try reader.varint()
        role = try reader.bool() ? try Role(from: &reader) : nil
        provider = try reader.string()
        lapsesAt = try reader.wallTime()
        patrons = try reader.strings(limit: Self.patronsMax)
        patronizedAt = try reader.wallTime()
        leavesUntil = try reader.wallTime()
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

    /// By user ID.
    package func rolesGiven() throws -> [UserID: Role] {
        var found: [UserID: Role] = [:]
        try rows(keys.roles) { key, row in
            if let user = key.last(as: UserID.self) { found[user] = row.role }
            return true
        }
        return found
    }
}
