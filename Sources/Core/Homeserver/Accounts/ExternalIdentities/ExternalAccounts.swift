package import MatrixModel
package import Primitives
package import Projections

extension StateKeys {
    func externalAccount(_ name: String) -> RowKey<ExternalAccountRow> {
        RowKey(key(.externalAccount).last(name))
    }
}

extension StateReader {
    package func externalAccount(_ name: String) throws -> UserID? {
        try self[keys.externalAccount(name)]?.userID
    }
}

extension SetExternalAccount {
    package var scopes: [ByteString] { [ByteString(name)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let current = try decider.rows.externalAccount(name)
        guard current != userID else { return .repeated(.done, after: .zero) }
        guard current == expectedUserID else { return .rejected(.changedMeanwhile) }
        return .append([.externalAccountSet(ExternalAccountSet(name, userID: userID))], .done)
    }
}

extension ExternalAccountSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.externalAccount(name)
        if let userID {
            rows.put(key, ExternalAccountRow(userID: userID))
        } else {
            rows.delete(key)
        }
    }
}
