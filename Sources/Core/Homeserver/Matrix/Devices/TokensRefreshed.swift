import Primitives

extension TokensRefreshed {
    package var restoreRule: RestoreRule { .keepLatest(.refresh(hexadecimal(tokenMAC))) }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        // The row is absent if the device was logged out in the meantime.
        try rows.change(rows.keys.accessToken(tokenMAC)) {
            guard RefreshGeneration.isLater(generation, than: $0.refreshGeneration) else { return }
            $0.refreshGeneration = generation
            $0.refreshedAt = confirmedAt
        }
    }
}
