extension OpenIDTokensSet {
    package var restoreRule: RestoreRule { .sessions(.revokeOpenIDTokens(userID)) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.openIDTokens(userID)
        if tokens.isEmpty {
            rows.delete(key)
        } else {
            rows.put(key, ExpiringNamesRow(tokens))
        }
    }
}
