import MatrixModel
package import Primitives
package import Projections

extension ImportState {
    /// A restore to a time during the import leaves the import open, so it serves no partial data.
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.put(rows.keys.importState, self)
    }
}

extension TokenImported {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.put(rows.keys.importedToken(name), BareRow(translation))
    }
}

extension AdvanceImport {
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
