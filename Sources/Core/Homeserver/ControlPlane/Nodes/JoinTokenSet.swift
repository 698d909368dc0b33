extension JoinTokenSet {
    package var restoreRule: RestoreRule { .revokeJoinToken(self) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if let token {
            rows.put(rows.keys.joinToken(name), JoinTokenRow(token: token))
        } else {
            rows.delete(rows.keys.joinToken(name))
        }
    }
}
