import Keyspace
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
    /// When the provider has to say it again; 0 for never. Milliseconds since 1970, as the other times.
    package var lapsesAt: UInt64 = 0
    /// Who, from their desk, gave it a role or a way in, the latest last: it may be theirs.
    package var patrons: [String] = []
    /// When one of them did last.
    package var patronizedAt: UInt64 = 0
    /// An owner who is being locked or closed, in another partition: nobody relies on them until then.
    package var leavesUntil: UInt64 = 0

    package init(role: Role? = nil) { self.role = role }

    package mutating func add(patron: String, at time: UInt64) {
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
        lapsesAt = try reader.varint()
        patrons = try reader.strings(limit: Self.patronsMax)
        patronizedAt = try reader.varint()
        leavesUntil = try reader.varint()
    }
}

extension StateKeys {
    func role(_ user: String) -> RowKey<RoleRow> { RowKey(key(.role).last(user)) }
    var roles: RowPrefix<RoleRow> { RowPrefix(key(.role)) }
}

extension StateReader {
    package func roleRow(of user: String) throws -> RoleRow {
        try self[keys.role(user)] ?? RoleRow()
    }

    /// By user ID.
    package func rolesGiven() throws -> [String: Role] {
        var found: [String: Role] = [:]
        try rows(keys.roles) { key, row in
            if let user = key.last() { found[user] = row.role }
            return true
        }
        return found
    }
}
