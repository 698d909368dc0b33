extension FilterStored {
    package var restoreRule: RestoreRule { .undo }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        rows.put(
            rows.keys.filter(userID, filterID),
            EncryptedRow(index: place.index, ciphertext: sealed)
        )
    }
}
