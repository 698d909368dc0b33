import MatrixModel
package import Primitives
package import Projections

/// The state of the import from which a server was filled. It is both a fact and its row in the
/// control partition.
package struct ImportState: FactPayload, Row {
    package static var kind: UInt8 { 242 }
    /// A restore to a time during the import leaves the import open, so it serves no partial data.
    package var restoreRule: RestoreRule { .undo }

    /// Whether the import is running or has failed. The server then serves no client.
    package var isOpen: Bool
    /// The highest cost of the imported bcrypt hashes, or 0 if there are none.
    package var bcryptCost: UInt8

    package init(isOpen: Bool, bcryptCost: UInt8) {
        (self.isOpen, self.bcryptCost) = (isOpen, bcryptCost)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.bool(isOpen)
        writer.u8(bcryptCost)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        (isOpen, bcryptCost) = (try reader.bool(), try reader.u8())
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.put(rows.keys.importState, self)
    }
}

/// A fact that stores the translation of another server's token in the control partition.
///
/// The translation is an ordinary token, so it grants nothing after its session has been revoked.
/// It names no user, and only the foreign token decrypts it.
package struct TokenImported: FactPayload {
    package static var kind: UInt8 { 243 }
    package var restoreRule: RestoreRule { .undo }

    /// 32 bytes that are derived from the foreign token.
    package var name: [UInt8]
    package var translation: [UInt8]

    package init(name: [UInt8], translation: [UInt8]) {
        (self.name, self.translation) = (name, translation)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(name)
        writer.blob(translation)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        (name, translation) = (Array(try reader.blob()), Array(try reader.blob()))
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.put(rows.keys.importedToken(name), BareRow(translation))
    }
}

/// A command that opens an import, stores token translations, or closes the import for good.
package struct AdvanceImport: CommandPayload {
    package static var kind: UInt8 { 242 }

    package var state: ImportState
    package var tokens: [TokenImported]

    package init(to state: ImportState, tokens: [TokenImported] = []) {
        (self.state, self.tokens) = (state, tokens)
    }

    package func encode(into writer: inout ByteWriter) {
        state.encode(into: &writer)
        writer.varint(tokens.count)
        for token in tokens { token.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        state = try ImportState(from: &reader)
        tokens = try reader.list(limit: Command.itemsMax, TokenImported.init(from:))
    }

    package var scopes: [ByteString] { ["import"] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard try decider.rows.importState()?.isOpen != false else {
            return .rejected(.forbidden("The import has been closed"))
        }
        return .append(tokens.map(Fact.tokenImported) + [.importState(state)], .done)
    }
}

extension StateKeys {
    var importState: RowKey<ImportState> { RowKey(key(.importState)) }

    func importedToken(_ name: [UInt8]) -> RowKey<BareRow> { RowKey(key(.importedToken).raw(name)) }
}

extension StateReader {
    /// Returns nil unless an import has been opened. Call it on the control partition.
    package func importState() throws -> ImportState? { try self[keys.importState] }

    /// Returns the `translation` of a `TokenImported`. Call it on the control partition.
    package func importedToken(_ name: [UInt8]) throws -> [UInt8]? {
        try self[keys.importedToken(name)]?.bytes
    }
}
