extension CodesSpent {
    package var restoreRule: RestoreRule { .keepLatest(.spentCodes(userID)) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.spentCodes(userID), ExpiringNamesRow(codes))
    }
}
