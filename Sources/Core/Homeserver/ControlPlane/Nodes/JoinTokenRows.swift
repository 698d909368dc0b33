package import Projections

extension StateKeys {
    func joinToken(_ name: String) -> RowKey<JoinTokenRow> { RowKey(key(.joinToken).last(name)) }
    var joinTokens: RowPrefix<JoinTokenRow> { RowPrefix(key(.joinToken)) }
}

extension StateReader {
    /// Returns all join tokens, possibly including expired ones.
    package func joinTokens() throws -> [(name: String, token: JoinToken)] {
        var found: [(name: String, token: JoinToken)] = []
        try rows(keys.joinTokens) { key, row in
            if let name = key.last() { found.append((name, row.token)) }
            return true
        }
        return found
    }
}
