import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// Whose account somebody has here whom another system knows. It is found by a name that the gateways make of who they
/// are there, and that tells nobody else. The account itself (`Factors.identities`) has the last word: where it does
/// not name them, this is what an attempt that failed half-way has left.
package struct ForeignAccountRow: Row {
    package var userID: UserID
    package init(userID: UserID) { self.userID = userID }
    package func encode(into writer: inout ByteWriter) { writer.string(userID) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
    }
}

extension StateKeys {
    func foreignAccount(_ name: String) -> RowKey<ForeignAccountRow> {
        RowKey(key(.foreignAccount).last(name))
    }
}

extension StateReader {
    package func foreignAccount(_ name: String) throws -> UserID? {
        try self[keys.foreignAccount(name)]?.userID
    }
}

/// Says whose account somebody elsewhere has here, in the partition of their name.
package struct SetForeignAccount: CommandPayload {
    package var name: String
    /// Nil for nobody's.
    package var userID: UserID?
    /// Whose it was when this was asked for: another browser may have been faster.
    package var basis: UserID?
    package init(_ name: String, userID: UserID?, basis: UserID?) {
        self.name = name
        self.userID = userID
        self.basis = basis
    }

    package static var kind: UInt8 { 58 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(name)
        writer.optional(userID)
        writer.optional(basis)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.string()
        userID = try reader.optionalString()
        basis = try reader.optionalString()
    }

    package var scopes: [ByteString] { [ByteString(name)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let now = try decider.rows.foreignAccount(name)
        guard now != userID else { return .repeated(.done, after: .zero) }
        guard now == basis else { return .rejected(.changedMeanwhile) }
        return .append([.foreignAccountSet(ForeignAccountSet(name, userID: userID))], .done)
    }
}

/// Somebody elsewhere has this account from here on, or none.
package struct ForeignAccountSet: FactPayload {
    package static var kind: UInt8 { 74 }
    package static var retention: Retention { .passing }
    package var name: String
    package var userID: UserID?
    package init(_ name: String, userID: UserID?) {
        self.name = name
        self.userID = userID
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(name)
        writer.optional(userID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.string()
        userID = try reader.optionalString()
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        let key = rows.keys.foreignAccount(name)
        if let userID {
            rows.put(key, ForeignAccountRow(userID: userID))
        } else {
            rows.delete(key)
        }
    }
}
